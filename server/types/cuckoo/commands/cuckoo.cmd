group cf
acl   cuckoo

CF.RESERVE -3
  status      built
  summary     Create an empty cuckoo filter
  since       8.0.0
  level       modules
  flags       write denyoom fast
  complexity  O(1)
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    capacity integer
    bucketsize? integer BUCKETSIZE
    maxiterations? integer MAXITERATIONS
    expansion? integer EXPANSION
  reply       simple "OK"

CF.ADD 3
  status      built
  summary     Add an item to a cuckoo filter, creating the filter if needed
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(F + MAXITERATIONS) for each item, in a filter that has grown to F sub-filters.
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    item string
  reply       bool

CF.ADDNX 3
  status      built
  summary     Add an item to a cuckoo filter unless it may be there already
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(F + MAXITERATIONS) for each item, in a filter that has grown to F sub-filters.
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    item string
  reply       bool

CF.INSERT -4
  status      built
  summary     Add items to a cuckoo filter, with options for its creation
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(F + MAXITERATIONS) for each item, in a filter that has grown to F sub-filters.
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    capacity? integer CAPACITY
    nocreate? token NOCREATE
    item+ string ITEMS
  reply       array of (bool | int -1)

CF.INSERTNX -4
  status      built
  summary     Add those items to a cuckoo filter that are certainly absent
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(F + MAXITERATIONS) for each item, in a filter that has grown to F sub-filters.
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    capacity? integer CAPACITY
    nocreate? token NOCREATE
    item+ string ITEMS
  reply       array of int -1..1

CF.EXISTS 3
  status      built
  summary     Whether an item may be in a cuckoo filter
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(F) for each item, in a filter that has grown to F sub-filters.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    item string
  reply       bool

CF.MEXISTS -3
  status      built
  summary     Whether each of the items may be in a cuckoo filter
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(F) for each item, in a filter that has grown to F sub-filters.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    item+ string
  reply       array of bool

CF.COUNT 3
  status      built
  summary     How many times an item may be in a cuckoo filter
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(F) for each item, in a filter that has grown to F sub-filters.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    item string
  reply       int >=0

CF.DEL 3
  status      built
  summary     Remove one occurrence of an item from a cuckoo filter
  since       8.0.0
  level       modules
  flags       write fast
  complexity  O(F) for each item, in a filter that has grown to F sub-filters.
  key         RW delete at 1
  route       one-slot
  copies      same
  args
    key key @0
    item string
  reply       bool

CF.COMPACT 2
  status      built
  summary     Move items to the older sub-filters of a cuckoo filter, and free the emptied ones
  since       8.0.0
  level       modules
  flags       write
  complexity  O(N) for a filter of N bytes.
  cost        linear
  key         RW update at 1
  route       one-slot
  copies      same
  args
    key key @0
  reply       simple "OK"

CF.INFO 2
  status      built
  summary     The parameters, size and item count of a cuckoo filter
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
  reply       map of simple -> int

CF.DEBUG 2
  status      built
  summary     The parameters of a cuckoo filter, as one line
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
  reply       bulk

CF.SCANDUMP 3
  status      built
  summary     The next chunk of a cuckoo filter, for CF.LOADCHUNK
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(N) for a chunk of N bytes.
  cost        linear
  key         RO access at 1
  route       one-slot
  args
    key key @0
    iterator integer
  reply       [int, bulk | null]

CF.LOADCHUNK 4
  status      built
  summary     Restore a chunk that CF.SCANDUMP returned
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(N) for a chunk of N bytes.
  cost        linear
  key         RW update at 1
  route       one-slot
  copies      same
  args
    key key @0
    iterator integer
    data string
  reply       simple "OK"
