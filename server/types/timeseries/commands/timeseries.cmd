group timeseries
acl   timeseries

TS.ADD -4
  status      built
  summary     Add a sample to a time series, which is created if need be
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(R) for a series with R rules.
  key         RW access update at 1
  unnamed     linked
  route       one-slot
  copies      reply
  args
    key key @0
    timestamp string
    value double
    retention? integer RETENTION
    encoding? oneof ENCODING
      compressed token COMPRESSED
      uncompressed token UNCOMPRESSED
    size? integer CHUNK_SIZE
    policy? oneof DUPLICATE_POLICY
      block token BLOCK
      first token FIRST
      last token LAST
      min token MIN
      max token MAX
      sum token SUM
    override? oneof ON_DUPLICATE
      block token BLOCK
      first token FIRST
      last token LAST
      min token MIN
      max token MAX
      sum token SUM
    ignore? block IGNORE
      max-time-difference integer
      max-value-difference double
    labels* block LABELS
      label string
      value string
  reply       int >=0

TS.ALTER -2
  status      built
  summary     Change the settings or labels of a time series
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(1)
  key         RW update at 1
  route       one-slot
  copies      same
  args
    key key @0
    retention? integer RETENTION
    size? integer CHUNK_SIZE
    policy? oneof DUPLICATE_POLICY
      block token BLOCK
      first token FIRST
      last token LAST
      min token MIN
      max token MAX
      sum token SUM
    ignore? block IGNORE
      max-time-difference integer
      max-value-difference double
    labels* block LABELS
      label string
      value string
  reply       simple "OK"

TS.CREATE -2
  status      built
  summary     Create a time series
  since       8.0.0
  level       modules
  flags       write denyoom fast
  complexity  O(1)
  key         RW insert at 1
  route       one-slot
  copies      same
  args
    key key @0
    retention? integer RETENTION
    encoding? oneof ENCODING
      compressed token COMPRESSED
      uncompressed token UNCOMPRESSED
    size? integer CHUNK_SIZE
    policy? oneof DUPLICATE_POLICY
      block token BLOCK
      first token FIRST
      last token LAST
      min token MIN
      max token MAX
      sum token SUM
    ignore? block IGNORE
      max-time-difference integer
      max-value-difference double
    labels* block LABELS
      label string
      value string
  reply       simple "OK"

TS.CREATERULE -6
  status      built
  summary     Aggregate the future samples of one time series into another
  since       8.0.0
  level       modules
  flags       write fast
  complexity  O(R) for a series with R rules.
  key         RW access update at 1
  key         RW update at 2
  unnamed     linked
  route       one-slot
  copies      same
  effect      values
  args
    source key @0
    destination key @1
    aggregator string AGGREGATION
    duration integer
    alignment? integer
  reply       simple "OK"

TS.DECRBY -3
  status      built
  summary     Add a sample that is less than the last one by a number
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(R) for a series with R rules.
  key         RW access update at 1
  unnamed     linked
  route       one-slot
  copies      reply
  args
    key key @0
    value double
    timestamp? string TIMESTAMP
    retention? integer RETENTION
    encoding? oneof ENCODING
      compressed token COMPRESSED
      uncompressed token UNCOMPRESSED
    size? integer CHUNK_SIZE
    policy? oneof DUPLICATE_POLICY
      block token BLOCK
      first token FIRST
      last token LAST
      min token MIN
      max token MAX
      sum token SUM
    ignore? block IGNORE
      max-time-difference integer
      max-value-difference double
    labels* block LABELS
      label string
      value string
  reply       int >=0

TS.DEL 4
  status      built
  summary     Delete the samples between two times
  since       8.0.0
  level       modules
  flags       write
  complexity  O(N) for N samples in the chunks of the range.
  cost        linear
  key         RW delete at 1
  unnamed     linked
  route       one-slot
  copies      same
  args
    key key @0
    from string
    to string
  reply       int >=0

TS.DELETERULE 3
  status      built
  summary     Remove a compaction rule
  since       8.0.0
  level       modules
  flags       write fast
  complexity  O(R) for a series with R rules.
  key         RW update at 1
  unnamed     linked
  route       one-slot
  copies      same
  args
    source key @0
    destination string
  reply       simple "OK"

TS.GET -2
  status      built
  summary     The last sample of a time series
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  unnamed     linked
  route       one-slot
  args
    key key @0
    latest? token LATEST
  reply       array of any

TS.INCRBY -3
  status      built
  summary     Add a sample that is greater than the last one by a number
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(R) for a series with R rules.
  key         RW access update at 1
  unnamed     linked
  route       one-slot
  copies      reply
  args
    key key @0
    value double
    timestamp? string TIMESTAMP
    retention? integer RETENTION
    encoding? oneof ENCODING
      compressed token COMPRESSED
      uncompressed token UNCOMPRESSED
    size? integer CHUNK_SIZE
    policy? oneof DUPLICATE_POLICY
      block token BLOCK
      first token FIRST
      last token LAST
      min token MIN
      max token MAX
      sum token SUM
    ignore? block IGNORE
      max-time-difference integer
      max-value-difference double
    labels* block LABELS
      label string
      value string
  reply       int >=0

TS.INFO -2
  status      built
  summary     The settings, labels, rules and size of a time series
  since       8.0.0
  level       modules
  flags       readonly fast
  complexity  O(R) for a series with R rules.
  key         RO access at 1
  unnamed     linked
  route       one-slot
  tips        nondeterministic_output
  args
    key key @0
    debug? token DEBUG
  reply       map of simple -> any

TS.MADD -4
  status      built
  summary     Add samples to several time series
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(N) for N samples.
  key         RW access update at 1 to -1 step 3
  unnamed     linked
  route       split:gather
  copies      reply
  effect      rewritten
  args
    samples+ block
      key key @0
      timestamp string
      value double
  reply       array of int >=0

TS.MGET -3
  status      built
  summary     The last samples of the time series with certain labels
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N series with the rarest of the labels.
  cost        linear
  unnamed     search
  route       all-shards:series
  across      refused
  args
    latest? token LATEST
    labels? oneof
      withlabels token WITHLABELS
      label+ string SELECTED_LABELS
    filter+ string FILTER
  reply       resp2 array of any | resp3 map of bulk -> any

TS.MRANGE -4
  status      built
  summary     A range of each time series with certain labels
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N series with the rarest of the labels, plus their samples in the range.
  cost        linear
  history     8.10.0 `EXCLUDEEMPTY` omits series without samples in the range.
  unnamed     search
  route       all-shards:series
  across      refused
  args
    from string
    to string
    latest? token LATEST
    timestamp* integer FILTER_BY_TS
    values? block FILTER_BY_VALUE
      min double
      max double
    labels? oneof
      withlabels token WITHLABELS
      label+ string SELECTED_LABELS
    count? integer COUNT
    buckets? block
      align? string ALIGN
      aggregators string AGGREGATION
      duration integer
      bucket-timestamp? string BUCKETTIMESTAMP
      empty? token EMPTY
    excludeempty? token EXCLUDEEMPTY since=8.10.0
    filter+ string FILTER
    group? block GROUPBY
      label string
      reducer string REDUCE
  reply       resp2 array of any | resp3 map of bulk -> any

TS.MREVRANGE -4
  status      built
  summary     A range of each time series with certain labels, latest first
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N series with the rarest of the labels, plus their samples in the range.
  cost        linear
  history     8.10.0 `EXCLUDEEMPTY` omits series without samples in the range.
  unnamed     search
  route       all-shards:series
  across      refused
  args
    from string
    to string
    latest? token LATEST
    timestamp* integer FILTER_BY_TS
    values? block FILTER_BY_VALUE
      min double
      max double
    labels? oneof
      withlabels token WITHLABELS
      label+ string SELECTED_LABELS
    count? integer COUNT
    buckets? block
      align? string ALIGN
      aggregators string AGGREGATION
      duration integer
      bucket-timestamp? string BUCKETTIMESTAMP
      empty? token EMPTY
    excludeempty? token EXCLUDEEMPTY since=8.10.0
    filter+ string FILTER
    group? block GROUPBY
      label string
      reducer string REDUCE
  reply       resp2 array of any | resp3 map of bulk -> any

TS.NRANGE -5
  status      built
  summary     A range of several time series, with one row for each time
  since       8.10.0
  level       extended
  flags       readonly
  complexity  O(N) for N samples in the chunks of the range, plus the values in the reply.
  cost        linear
  key         RO access at 1 count 0 first 1
  unnamed     linked
  route       one-slot
  args
    numkeys integer
    key+ key @0
    from string
    to string
    latest? token LATEST
    timestamp* integer FILTER_BY_TS
    values? block FILTER_BY_VALUE
      min double
      max double
    count? integer COUNT
    buckets? block
      align? string ALIGN
      aggregators+ string AGGREGATION
      duration integer
      bucket-timestamp? string BUCKETTIMESTAMP
      empty? token EMPTY
  reply       array of [int, array of any]

TS.NREVRANGE -5
  status      built
  summary     A range of several time series, with one row for each time, latest first
  since       8.10.0
  level       extended
  flags       readonly
  complexity  O(N) for N samples in the chunks of the range, plus the values in the reply.
  cost        linear
  key         RO access at 1 count 0 first 1
  unnamed     linked
  route       one-slot
  args
    numkeys integer
    key+ key @0
    from string
    to string
    latest? token LATEST
    timestamp* integer FILTER_BY_TS
    values? block FILTER_BY_VALUE
      min double
      max double
    count? integer COUNT
    buckets? block
      align? string ALIGN
      aggregators+ string AGGREGATION
      duration integer
      bucket-timestamp? string BUCKETTIMESTAMP
      empty? token EMPTY
  reply       array of [int, array of any]

TS.QUERYINDEX -2
  status      built
  summary     The keys of the time series with certain labels
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N series with the rarest of the labels.
  cost        linear
  unnamed     search
  route       all-shards:series
  across      refused
  args
    filter+ string
  reply       set of bulk

TS.QUERYLABELS -2
  status      built
  summary     The names of the labels of time series, or the values of one label
  since       8.10.0
  level       extended
  flags       readonly
  complexity  O(N) for N series with the rarest of the labels. Without a filter, all series count.
  cost        linear all_keys_without_filter
  unnamed     search
  route       all-shards:series
  across      refused
  args
    wanted oneof
      labels token LABELS
      label string VALUES
    filter* string FILTER
  reply       set of bulk

TS.RANGE -4
  status      built
  summary     The samples between two times, or their aggregates
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N samples in the chunks of the range.
  cost        linear
  key         RO access at 1
  unnamed     linked
  route       one-slot
  args
    key key @0
    from string
    to string
    latest? token LATEST
    timestamp* integer FILTER_BY_TS
    values? block FILTER_BY_VALUE
      min double
      max double
    count? integer COUNT
    buckets? block
      align? string ALIGN
      aggregators string AGGREGATION
      duration integer
      bucket-timestamp? string BUCKETTIMESTAMP
      empty? token EMPTY
  reply       array of array of any

TS.READ -3
  status      built
  summary     The samples from a time on, waiting for them if wanted
  since       8.10.0
  level       extended
  flags       readonly
  complexity  O(N) for N samples in the chunks of the range.
  cost        linear
  key         RO access at 1
  route       private:block-option
  args
    key key @0
    timestamp string
    wait? block BLOCK
      milliseconds integer
      min-count integer
    max-count? integer MAX_COUNT
  reply       array of array of any

TS.REVRANGE -4
  status      built
  summary     The samples between two times, or their aggregates, latest first
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N samples in the chunks of the range.
  cost        linear
  key         RO access at 1
  unnamed     linked
  route       one-slot
  args
    key key @0
    from string
    to string
    latest? token LATEST
    timestamp* integer FILTER_BY_TS
    values? block FILTER_BY_VALUE
      min double
      max double
    count? integer COUNT
    buckets? block
      align? string ALIGN
      aggregators string AGGREGATION
      duration integer
      bucket-timestamp? string BUCKETTIMESTAMP
      empty? token EMPTY
  reply       array of array of any

TS._APPEND 6
  status      built
  summary     Add a compressed chunk to a time series, without running its rules
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(N) for N samples in the chunk.
  key         RW insert at 1
  route       one-slot
  copies      same
  syscmd
  args
    key key @0
    first-timestamp integer
    first-value-bits integer
    count integer
    data string
  reply       simple "OK"
