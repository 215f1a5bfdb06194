group bf
acl   bloom

BF.RESERVE -4
  status      built
  summary     Create an empty Bloom filter
  since       8.0.0
  level       modules
  flags       write denyoom fast
  complexity  O(1)
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    error_rate double
    capacity integer
    expansion? integer EXPANSION
    nonscaling? token NONSCALING
  reply       simple "OK"

BF.ADD 3
  status      built
  summary     Add an item to a Bloom filter, creating the filter if needed
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(F*K) for each item, with F sub-filters and K hash functions.
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    item string
  reply       bool

BF.MADD -3
  status      built
  summary     Add items to a Bloom filter, creating the filter if needed
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(F*K) for each item, with F sub-filters and K hash functions.
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    item+ string
  reply       array of bool

BF.INSERT -4
  status      built
  summary     Add items to a Bloom filter, with options for its creation
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(F*K) for each item, with F sub-filters and K hash functions.
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    capacity? integer CAPACITY
    error? double ERROR
    expansion? integer EXPANSION
    nocreate? token NOCREATE
    nonscaling? token NONSCALING
    seed? string SEED
    ratio? double TIGHTENING
    total? integer VALIDATESCALETO
    item+ string ITEMS
  reply       array of bool

BF.EXISTS 3
  status      built
  summary     Whether an item may be in a Bloom filter
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(F*K) for each item, with F sub-filters and K hash functions.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    item string
  reply       bool

BF.MEXISTS -3
  status      built
  summary     Whether each of the items may be in a Bloom filter
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(F*K) for each item, with F sub-filters and K hash functions.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    item+ string
  reply       array of bool

BF.CARD 2
  status      built
  summary     How many items were added to a Bloom filter
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
  reply       int

BF.INFO -2
  status      built
  summary     The capacity, size and item count of a Bloom filter
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
    field? oneof
      capacity token CAPACITY
      size token SIZE
      filters token FILTERS
      items token ITEMS
      expansion token EXPANSION
      error token ERROR
      tightening token TIGHTENING
  reply       double | resp2 [int | null] | map of simple -> (int | null)

BF.DEBUG 2
  status      built
  summary     The parameters of each sub-filter of a Bloom filter
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(F) for F sub-filters.
  key         RO access at 1
  route       one-slot
  args
    key key @0
  reply       array of bulk

BF.SCANDUMP 3
  status      built
  summary     The next chunk of a Bloom filter, for BF.LOADCHUNK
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
  reply       [int, bulk]

BF.LOADCHUNK 4
  status      built
  summary     Restore a chunk that BF.SCANDUMP returned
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
