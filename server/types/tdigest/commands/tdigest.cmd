group tdigest
acl   tdigest

TDIGEST.CREATE -2
  status      built
  summary     Create an empty t-digest
  since       8.0.0
  level       modules
  flags       write denyoom fast
  complexity  O(1)
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    compression? integer COMPRESSION
  reply       simple "OK"

TDIGEST.RESET 2
  status      built
  summary     Remove all observations from a t-digest
  since       8.0.0
  level       modules
  flags       write denyoom fast
  complexity  O(1)
  key         RW delete at 1
  route       one-slot
  copies      same
  args
    key key @0
  reply       simple "OK"

TDIGEST.ADD -3
  status      built
  summary     Add observations to a t-digest
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(C) for each argument, where C is the compression.
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    value+ double
  reply       simple "OK"

TDIGEST.MERGE -4
  status      built
  summary     Join t-digests into one
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(C) for each argument, where C is the compression.
  key         RW update at 1
  key         RO access at 2 count 0 first 1
  route       one-slot
  copies      same
  effect      values
  args
    destination key @0
    numkeys integer
    source+ key @1
    compression? integer COMPRESSION
    override? token OVERRIDE
  reply       simple "OK"

TDIGEST.MIN 2
  status      built
  summary     The smallest observation of a t-digest
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
  reply       double

TDIGEST.MAX 2
  status      built
  summary     The largest observation of a t-digest
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
  reply       double

TDIGEST.QUANTILE -3
  status      built
  summary     The estimated values at quantiles
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(C) for each argument, where C is the compression.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    quantile+ double
  reply       array of double

TDIGEST.CDF -3
  status      built
  summary     The estimated share of observations below each value
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(C) for each argument, where C is the compression.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    value+ double
  reply       array of double

TDIGEST.RANK -3
  status      built
  summary     The estimated number of observations below each value
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(C) for each argument, where C is the compression.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    value+ double
  reply       array of int

TDIGEST.REVRANK -3
  status      built
  summary     The estimated number of observations above each value
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(C) for each argument, where C is the compression.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    value+ double
  reply       array of int

TDIGEST.BYRANK -3
  status      built
  summary     The estimated values at ranks, counted from the smallest
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(C) for each argument, where C is the compression.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    rank+ integer
  reply       array of double

TDIGEST.BYREVRANK -3
  status      built
  summary     The estimated values at ranks, counted from the largest
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(C) for each argument, where C is the compression.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    reverse_rank+ integer
  reply       array of double

TDIGEST.TRIMMED_MEAN 4
  status      built
  summary     The estimated mean of the observations between two quantiles
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(C) where C is the compression.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    low_cut_quantile double
    high_cut_quantile double
  reply       double

TDIGEST.INFO 2
  status      built
  summary     The compression, size and observation count of a t-digest
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
  reply       map of simple -> int
