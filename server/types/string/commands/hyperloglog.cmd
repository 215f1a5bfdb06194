group hyperloglog
acl   hyperloglog

PFADD -2
  status      built
  summary     Let a HyperLogLog see values
  since       2.8.9
  flags       write denyoom fast
  complexity  O(N) for N elements.
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    element* string
  reply       int 0..1

PFCOUNT -2
  status      built
  summary     About how many different values HyperLogLogs have seen
  since       2.8.9
  flags       readonly may_replicate
  complexity  O(N) for N keys.
  key         RW access at 1 to -1
  note        The estimate is cached in the value, which is a write
  route       one-slot
  args
    key+ key @0
  reply       int >=0

PFDEBUG 3
  status      built
  summary     Look at the registers of a HyperLogLog
  since       2.8.9
  flags       write denyoom admin
  complexity  O(1)
  syscmd
  key         RW access at 2
  route       one-slot
  copies      same
  args
    subcommand string
    key key @0
  reply       any

PFMERGE -2
  status      built
  summary     Join HyperLogLogs into one
  since       2.8.9
  flags       write denyoom
  complexity  O(N) for N keys.
  key         RW access insert at 1
  key         RO access at 2 to -1
  route       one-slot
  copies      same
  effect      values
  args
    destkey key @0
    sourcekey* key @1
  reply       simple "OK"

PFSELFTEST 1
  status      built
  summary     Check the arithmetic of HyperLogLogs
  since       2.8.9
  flags       admin
  complexity  O(1)
  syscmd
  route       all-shards:ok
  reply       simple "OK"
