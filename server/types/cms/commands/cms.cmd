group cms
acl   cms

CMS.INITBYDIM 4
  status      built
  summary     Create a count-min sketch of a given width and depth
  since       8.0.0
  level       modules
  flags       write denyoom fast
  complexity  O(1)
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    width integer
    depth integer
  reply       simple "OK"

CMS.INITBYPROB 4
  status      built
  summary     Create a count-min sketch for a tolerated error
  since       8.0.0
  level       modules
  flags       write denyoom fast
  complexity  O(1)
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    error double
    probability double
  reply       simple "OK"

CMS.INCRBY -4
  status      built
  summary     Raise the counts of items in a count-min sketch
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(D) for each item, where D is the depth.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    items+ block
      item string
      increment integer
  reply       array of int >=0

CMS.QUERY -3
  status      built
  summary     The estimated counts of items in a count-min sketch
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(D) for each item, where D is the depth.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    item+ string
  reply       array of int >=0

CMS.MERGE -4
  status      built
  summary     Replace a count-min sketch by the weighted sum of others
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(N) where N is the total size of the sources.
  cost        linear
  key         RW update at 1
  key         RO access at 2 count 0 first 1
  route       one-slot
  copies      same
  effect      values
  args
    destination key @0
    numkeys integer
    source+ key @1
    weight* integer WEIGHTS
  reply       simple "OK"

CMS.INFO 2
  status      built
  summary     The width, depth and total count of a count-min sketch
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
  reply       map of simple -> int

CMS.LOADCHUNK 4
  status      built
  summary     Restore a chunk of a large count-min sketch, in a slot move or a restore
  since       8.0.0
  level       modules
  flags       write denyoom
  acl         -
  complexity  O(N) for a chunk of N bytes.
  cost        linear
  syscmd
  key         RW update at 1
  route       one-slot
  copies      same
  args
    key key @0
    iterator integer
    data string
  reply       simple "OK"
