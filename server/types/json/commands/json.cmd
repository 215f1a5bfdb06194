group json
acl   json

JSON.SET -4
  status      built
  summary     Set the values at a path, or create a document
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(M + N) for a path that visits M values, and old and new values of size N.
  key         RW update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path string
    value string
    condition? oneof
      nx token NX
      xx token XX
    fpha? oneof FPHA since=8.8.0
      fp16 token FP16
      bf16 token BF16
      fp32 token FP32
      fp64 token FP64
  reply       simple "OK" | null

JSON.MSET -4
  status      built
  summary     Set values in several documents at once
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  That of JSON.SET for each key.
  key         RW update at 1 to -1 step 3
  route       one-slot
  copies      same
  effect      values
  args
    triplet+ block
      key key @0
      path string
      value string
  reply       simple "OK" | null

JSON.MERGE -4
  status      built
  summary     Apply a merge patch to the values at a path
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(M + N) for a path that visits M values, and a patch of size N.
  key         RW update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path string
    value string
  reply       simple "OK" | null

JSON.GET -2
  status      built
  summary     The values at one or more paths, as JSON text
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(M + N) for a path that visits M values, and a reply of size N.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    indent? string INDENT
    newline? string NEWLINE
    space? string SPACE
    format? string FORMAT
    path* string
  reply       bulk | null | resp3 array of array of any

JSON.MGET -3
  status      built
  summary     The values at one path in several documents
  since       8.0.0
  level       modules
  flags       readonly
  complexity  That of JSON.GET for each key.
  key         RO access at 1 to -2
  route       split:gather
  args
    key+ key @0
    path string
  reply       array of (bulk | null)

JSON.DEL -2
  status      built
  summary     Delete the values at a path
  since       8.0.0
  level       modules
  flags       write
  complexity  O(M + N) for a path that visits M values, and deleted values of size N.
  key         RW delete at 1
  route       one-slot
  copies      same
  args
    key key @0
    path? string
  reply       int >=0

JSON.FORGET -2
  status      built
  summary     Another name for JSON.DEL
  since       8.0.0
  level       modules
  flags       write
  complexity  O(M + N) for a path that visits M values, and deleted values of size N.
  key         RW delete at 1
  route       one-slot
  copies      same
  args
    key key @0
    path? string
  reply       int >=0

JSON.CLEAR -2
  status      built
  summary     Empty the arrays and objects at a path, and set the numbers there to zero
  since       8.0.0
  level       modules
  flags       write
  complexity  O(M + N) for a path that visits M values, and deleted values of size N.
  key         RW update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path? string
  reply       int >=0

JSON.TYPE -2
  status      built
  summary     The types of the values at a path
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(M) for a path that visits M values.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    path? string
  reply       any

JSON.RESP -2
  status      built
  summary     The values at a path, as nested replies
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(M + N) for a path that visits M values, and a reply of size N.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    path? string
  reply       any

JSON.TOGGLE 3
  status      built
  summary     Negate the booleans at a path
  since       8.0.0
  level       modules
  flags       write
  complexity  O(M) for a path that visits M values.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path string
  reply       bulk | array of (int | null)

JSON.NUMINCRBY 4
  status      built
  summary     Add to the numbers at a path
  since       8.0.0
  level       modules
  flags       write
  complexity  O(M) for a path that visits M values.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path string
    value double
  reply       resp2 bulk | resp3 array of (int | double | null)

JSON.NUMMULTBY 4
  status      built
  summary     Multiply the numbers at a path
  since       8.0.0
  level       modules
  flags       write
  complexity  O(M) for a path that visits M values.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path string
    value double
  reply       resp2 bulk | resp3 array of (int | double | null)

JSON.NUMPOWBY 4
  status      built
  summary     Raise the numbers at a path to a power
  since       8.0.0
  level       modules
  flags       write
  complexity  O(M) for a path that visits M values.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path string
    value double
  reply       resp2 bulk | resp3 array of (int | double | null)

JSON.STRAPPEND -3
  status      built
  summary     Append to the strings at a path
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(M) for a path that visits M values.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path? string
    value string
  reply       int | null | array of (int | null)

JSON.STRLEN -2
  status      built
  summary     The lengths of the strings at a path
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(M) for a path that visits M values.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    path? string
  reply       int | null | array of (int | null)

JSON.ARRAPPEND -3
  status      built
  summary     Append values to the arrays at a path
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(M) for a path that visits M values.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path string
    value+ string
  reply       int | null | array of (int | null)

JSON.ARRINSERT -5
  status      built
  summary     Insert values into the arrays at a path
  since       8.0.0
  level       modules
  flags       write denyoom
  complexity  O(M) for a path that visits M values.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path string
    index integer
    value+ string
  reply       int | null | array of (int | null)

JSON.ARRINDEX -4
  status      built
  summary     The first index of a value in each array at a path
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(M + N) for a path that visits M values, and arrays of size N.
  cost        linear
  key         RO access at 1
  route       one-slot
  args
    key key @0
    path string
    value string
    range? block
      start integer
      stop? integer
  reply       int | null | array of (int | null)

JSON.ARRLEN -2
  status      built
  summary     The lengths of the arrays at a path
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(M) for a path that visits M values.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    path? string
  reply       int | null | array of (int | null)

JSON.ARRPOP -2
  status      built
  summary     Remove and return one element of each array at a path
  since       8.0.0
  level       modules
  flags       write
  complexity  O(M) for a path that visits M values.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    format? string FORMAT
    target? block
      path string
      index? integer
  reply       bulk | null | array of any

JSON.ARRTRIM 5
  status      built
  summary     Keep only a range of each array at a path
  since       8.0.0
  level       modules
  flags       write
  complexity  O(M + N) for a path that visits M values, and deleted values of size N.
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    path string
    start integer
    stop integer
  reply       int | null | array of (int | null)

JSON.OBJKEYS -2
  status      built
  summary     The names of the members of the objects at a path
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(M + N) for a path that visits M values, and a reply of size N.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    path? string
  reply       null | array of (bulk | null | array of bulk)

JSON.OBJLEN -2
  status      built
  summary     The numbers of members of the objects at a path
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(M) for a path that visits M values.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    path? string
  reply       int | null | array of (int | null)

JSON.DEBUG -2
  summary     Inspect JSON documents
  since       8.0.0
  level       modules
  complexity  Each subcommand has its own cost.

JSON.DEBUG MEMORY -3
  status      built
  summary     The memory of the values at a path, in bytes
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(M) for a path that visits M values.
  key         RO at 2
  route       one-slot
  args
    key key @0
    path? string
  reply       int | array of int

JSON.DEBUG HELP 2
  status      built
  summary     The subcommands of JSON.DEBUG
  since       8.0.0
  level       modules
  flags       readonly
  complexity  O(1)
  route       local
  reply       array of simple
