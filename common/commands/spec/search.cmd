group search
acl   search

FT.AGGREGATE -3
  status      built
  summary     Group, compute and sort over the documents that match a query
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N matching documents
  cost        linear
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    query string
    option* string
  reply       any

FT.ALIASADD 3
  status      built
  summary     Give an index another name
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(1)
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    alias string
    index string
  reply       simple "OK"

FT.ALIASDEL 2
  status      built
  summary     Remove an alias
  since       8.0.0
  level       modules
  flags       write
  complexity  O(1)
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    alias string
  reply       simple "OK"

FT.ALIASLIST 2
  status      built
  summary     The aliases of an index
  since       8.10.0
  level       extended
  flags       readonly
  complexity  O(N) for N aliases in the database
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
  reply       set of bulk

FT.ALIASUPDATE 3
  status      built
  summary     Point an alias at an index, whether or not the alias exists
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(1)
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    alias string
    index string
  reply       simple "OK"

FT.ALTER -5
  status      built
  summary     Add fields to an index
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(N) for N keys, in the background
  cost        all_keys
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    index string
    schema token SCHEMA
    add token ADD
    field+ string
  reply       simple "OK"

FT.CONFIG -2
  summary     The options of search, by their names in Redis Stack
  since       8.0.0
  acl         -
  complexity  Each subcommand has its own cost.

FT.CONFIG GET 3
  status      built
  summary     The value of a search option, or of all
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(1)
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    option string
  reply       resp2 (array of [bulk, bulk]) | resp3 (map of bulk -> bulk)

FT.CONFIG HELP -2
  status      built
  summary     The description and value of a search option
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(1)
  route       all-shards:ok
  across      refused
  args
    option? string
  reply       any

FT.CONFIG SET 4
  status      built
  summary     Change a search option
  since       8.0.0
  level       modules
  flags       admin noscript
  complexity  O(1)
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    option string
    value string
  reply       simple "OK"

FT.CREATE -2
  status      built
  summary     Define an index over hashes or JSON documents
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(N) for N keys, in the background
  cost        all_keys
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    index string
    type? oneof ON
      hash token HASH
      json token JSON
    prefixes? block PREFIX
      count integer
      prefix+ string
    filter? string FILTER
    language? string LANGUAGE
    language-field? string LANGUAGE_FIELD
    score? double SCORE
    score-field? string SCORE_FIELD
    payload-field? string PAYLOAD_FIELD
    seconds? integer TEMPORARY
    stopwords? block STOPWORDS
      count integer
      word* string
    maxtextfields? token MAXTEXTFIELDS
    nooffsets? token NOOFFSETS
    nohl? token NOHL
    nofields? token NOFIELDS
    nofreqs? token NOFREQS
    skipinitialscan? token SKIPINITIALSCAN
    schema token SCHEMA
    field+ block
      path string
      name? string AS
      type oneof
        text token TEXT
        tag token TAG
        numeric token NUMERIC
        geo token GEO
        geoshape token GEOSHAPE
        vector token VECTOR
      option* string
  reply       simple "OK"

FT.CURSOR -2
  summary     Read the result of an aggregation in pages
  since       8.0.0
  acl         -
  complexity  Each subcommand has its own cost.

FT.CURSOR DEL 4
  status      built
  summary     Close a cursor
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(1)
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    cursor integer
  reply       simple "OK"

FT.CURSOR HELP 2
  status      built
  summary     The subcommands of FT.CURSOR
  since       8.0.0
  level       modules
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

FT.CURSOR READ -4
  status      built
  summary     The next page of a cursor
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N returned rows
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    cursor integer
    count? integer COUNT
  reply       any

FT.DICTADD -3
  status      built
  summary     Add words to a spelling dictionary
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(N) for N words in the dictionaries
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    dictionary string
    word+ string
  reply       int >=0

FT.DICTDEL -3
  status      built
  summary     Remove words from a spelling dictionary
  since       8.0.0
  level       modules
  flags       write
  complexity  O(N) for N words in the dictionaries
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    dictionary string
    word+ string
  reply       int >=0

FT.DICTDUMP 2
  status      built
  summary     The words of a spelling dictionary
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N words in the dictionaries
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    dictionary string
  reply       set of bulk

FT.DROP -2
  status      built
  summary     Remove an index, and its documents unless told to keep them
  since       8.0.0
  level       modules
  flags       write
  acl         search dangerous
  complexity  O(1), or O(N) for N deleted documents
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    index string
    keepdocs? token KEEPDOCS
  reply       simple "OK"

FT.DROPINDEX -2
  status      built
  summary     Remove an index, and with DD its documents
  since       8.0.0
  level       modules
  flags       write
  acl         search dangerous
  complexity  O(1), or O(N) for N deleted documents
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    index string
    dd? token DD
  reply       simple "OK"

FT.EXPLAIN -3
  status      built
  summary     How a query is parsed
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(1)
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    query string
    option* string
  reply       any

FT.EXPLAINCLI -3
  status      built
  summary     How a query is parsed, as a list of lines
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(1)
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    query string
    option* string
  reply       any

FT.HYBRID -3
  status      built
  summary     Combine a text search with a vector search
  since       8.4.0
  level       modules
  flags       readonly
  complexity  O(N) for N matching documents
  cost        linear
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    query string SEARCH
    field string VSIM
    vector string
    option* string
  reply       any

FT.INFO 2
  status      built
  summary     The definition and statistics of an index
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(1)
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
  reply       map of simple -> any

FT.PROFILE -5
  status      built
  summary     Run a query and report its work
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N matching documents
  cost        linear
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    kind oneof
      search token SEARCH
      aggregate token AGGREGATE
      hybrid token HYBRID
    limited? token LIMITED
    query string QUERY
    option* string
  reply       any

FT.SEARCH -3
  status      built
  summary     The documents that match a query
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N matching documents
  cost        linear
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    query string
    option* string
  reply       any

FT.SPELLCHECK -3
  status      built
  summary     Corrections for the unknown terms of a query
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N terms in the index
  cost        linear
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    query string
    option* string
  reply       any

FT.SYNDUMP 2
  status      built
  summary     The synonym groups of each term
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N synonyms
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
  reply       map of bulk -> (array of bulk)

FT.SYNUPDATE -4
  status      built
  summary     Add terms to a group of synonyms
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(N) for N synonyms
  route       all-shards:ok
  unnamed     search
  across      refused keeps_keys
  args
    index string
    group string
    term+ string
  reply       simple "OK"

FT.TAGVALS 3
  status      built
  summary     The distinct values of a tag field
  since       8.0.0
  level       modules
  flags       readonly
  acl         search dangerous
  complexity  O(N) for N tags
  route       all-shards:ok
  unnamed     search
  across      refused
  args
    index string
    field string
  reply       set of bulk

FT._LIST 1
  status      built
  summary     The names of the database's indexes
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(N) for N indexes
  route       all-shards:ok
  unnamed     search
  across      refused
  reply       set of (simple | bulk)

# Single documents, as RediSearch 1 addressed them.

FT.ADD -4
  status      built
  summary     Store a hash as a document of an index
  since       8.0.0
  level       extended
  flags       write denyoom
  complexity  O(N) for N fields
  deprecated  8.0.0 `HSET`
  key         RW access update at 2
  route       one-slot
  copies      same
  args
    index string
    key key @0
    score double
    replace? token REPLACE
    partial? token PARTIAL
    nocreate? token NOCREATE
    language? string LANGUAGE
    payload? string PAYLOAD
    condition? string IF
    data+ block FIELDS
      field string
      value string
  reply       simple "OK" | simple "NOADD"

FT.DEL -3
  status      built
  summary     Delete a document's key
  since       8.0.0
  level       extended
  flags       write
  complexity  O(1)
  deprecated  8.0.0 `DEL`
  key         RM delete at 2
  route       one-slot
  copies      same
  args
    index string
    key key @0
    dd? token DD
  reply       int >=0

FT.GET 3
  status      built
  summary     The fields of a document of an index
  since       8.0.0
  level       extended
  flags       readonly
  tips        dont_cache
  complexity  O(N) for N fields
  deprecated  8.0.0 `HGETALL`
  key         RO access at 2
  route       one-slot
  args
    index string
    key key @0
  reply       (array of (bulk | null)) | null

FT.MGET -3
  status      built
  summary     The fields of several documents of an index
  since       8.0.0
  level       extended
  flags       readonly
  tips        dont_cache
  complexity  O(N) for N fields in all documents
  deprecated  8.0.0 `HGETALL`
  key         RO access at 2 to -1
  route       split:gather
  args
    index string
    key+ key @0
  reply       array of ((array of (bulk | null)) | null)

# Between a proxy and a shard.

_FT.CHANGE -2
  status      built
  summary     Run a proxy's change of the search definitions
  since       8.0.0
  level       modules
  flags       write
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       any

_FT.PARTIAL -2
  status      built
  summary     Run one shard's part of a query
  since       8.0.0
  level       modules
  flags       readonly
  syscmd
  complexity  O(N) for N matching documents
  cost        linear
  route       refused
  unnamed     search
  across      refused
  args
    argument+ string
  reply       any

_FT.PURGE 2
  status      built
  summary     Delete the documents of an index
  since       8.0.0
  level       modules
  flags       write
  acl         search dangerous
  syscmd
  complexity  O(N) for N documents
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    index string
  reply       simple "OK"

_FT.SYNC -2
  status      built
  summary     Replace all search definitions by a newer version
  since       8.0.0
  level       modules
  flags       write
  acl         search admin dangerous
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    definitions string
    new-index? string
  reply       simple "OK"

# In the replication streams and append-only files of Redis Stack (FT) and Redis 8 (_FT).

FT._ALIASADDIFNX 3
  status      built
  summary     FT.ALIASADD, unless the alias exists
  since       8.0.0
  level       modules
  flags       write denyoom
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

FT._ALIASDELIFX 2
  status      built
  summary     FT.ALIASDEL, if the alias exists
  since       8.0.0
  level       modules
  flags       write
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

FT._ALTERIFNX -5
  status      built
  summary     FT.ALTER, unless the field exists
  since       8.0.0
  level       modules
  flags       write denyoom
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

FT._CREATEIFNX -2
  status      built
  summary     FT.CREATE, unless the index exists
  since       8.0.0
  level       modules
  flags       write denyoom
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

FT._DROPIFX -2
  status      built
  summary     FT.DROP, if the index exists
  since       8.0.0
  level       modules
  flags       write
  acl         search dangerous
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

FT._DROPINDEXIFX -2
  status      built
  summary     FT.DROPINDEX, if the index exists
  since       8.0.0
  level       modules
  flags       write
  acl         search dangerous
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

_FT._ALIASADDIFNX 3
  status      built
  summary     FT.ALIASADD, unless the alias exists
  since       8.0.0
  level       modules
  flags       write denyoom
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

_FT._ALIASDELIFX 2
  status      built
  summary     FT.ALIASDEL, if the alias exists
  since       8.0.0
  level       modules
  flags       write
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

_FT._ALTERIFNX -5
  status      built
  summary     FT.ALTER, unless the field exists
  since       8.0.0
  level       modules
  flags       write denyoom
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

_FT._CREATEIFNX -2
  status      built
  summary     FT.CREATE, unless the index exists
  since       8.0.0
  level       modules
  flags       write denyoom
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

_FT._DROPIFX -2
  status      built
  summary     FT.DROP, if the index exists
  since       8.0.0
  level       modules
  flags       write
  acl         search dangerous
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

_FT._DROPINDEXIFX -2
  status      built
  summary     FT.DROPINDEX, if the index exists
  since       8.0.0
  level       modules
  flags       write
  acl         search dangerous
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

_FT.ALIASUPDATE 3
  status      built
  summary     The same as FT.ALIASUPDATE
  since       8.0.0
  level       modules
  flags       write denyoom
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"

_FT.DICTADD -3
  status      built
  summary     The same as FT.DICTADD
  since       8.0.0
  level       modules
  flags       write denyoom
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       int >=0

_FT.DICTDEL -3
  status      built
  summary     The same as FT.DICTDEL
  since       8.0.0
  level       modules
  flags       write
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       int >=0

_FT.SYNUPDATE -4
  status      built
  summary     The same as FT.SYNUPDATE
  since       8.0.0
  level       modules
  flags       write denyoom
  syscmd
  complexity  O(1)
  route       refused
  unnamed     search
  across      refused keeps_keys
  args
    argument+ string
  reply       simple "OK"
