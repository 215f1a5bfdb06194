group tally

TALLY.ADD 4
  status      built
  summary     Add to one counter of a tally, which grows as needed
  since       8.6.0
  level       test
  flags       write denyoom fast
  complexity  O(1)
  key         RW access update at 1
  route       one-slot
  args
    key key @0
    index integer
    delta integer
  reply       int

TALLY.GET 3
  status      built
  summary     One counter of a tally
  since       8.6.0
  level       test
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
    index integer
  reply       int

TALLY.LEN 2
  status      built
  summary     How many counters a tally has
  since       8.6.0
  level       test
  flags       readonly fast
  complexity  O(1)
  key         RO at 1
  route       one-slot
  args
    key key @0
  reply       int >=0

TALLY.RANGE 4
  status      built
  summary     A range of the counters of a tally
  since       8.6.0
  level       test
  flags       readonly
  complexity  O(N) where N is the number of counters returned.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    start integer
    stop integer
  reply       array of int
