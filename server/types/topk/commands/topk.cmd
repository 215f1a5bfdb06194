group topk
acl   topk

TOPK.RESERVE -3
  status      built
  summary     Create an empty top-k sketch
  since       8.0.0
  level       modules
  flags       write denyoom fast
  complexity  O(K)
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    topk integer
    params? block
      width integer
      depth integer
      decay double
  reply       simple "OK"

TOPK.ADD -3
  status      built
  summary     Count items in a top-k sketch, and return those that they displace
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(log(K)+D) for each item, where D is the depth.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    item+ string
  reply       array of (bulk | null)

TOPK.INCRBY -4
  status      built
  summary     Raise the counts of items in a top-k sketch, and return those that they displace
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(log(K)+D*I) for each item, where D is the depth and I the increment.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    items+ block
      item string
      increment integer
  reply       array of (bulk | null)

TOPK.QUERY -3
  status      built
  summary     Whether each of the items is among the most frequent
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(1) for each item.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    item+ string
  reply       array of bool

TOPK.COUNT -3
  status      built
  summary     The estimated counts of items in a top-k sketch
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

TOPK.LIST -2
  status      built
  summary     The most frequent items, in descending order
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(K*log(K))
  key         RO access at 1
  route       one-slot
  args
    key key @0
    withcount? token WITHCOUNT
  reply       array of (bulk | int)

TOPK.INFO 2
  status      built
  summary     The parameters of a top-k sketch
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
  reply       map of simple -> (int | double)

TOPK.LOADCHUNK 4
  status      built
  summary     Restore a chunk of a large top-k sketch, in a slot move or a restore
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
