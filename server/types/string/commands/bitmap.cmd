group bitmap
acl   bitmap

BITCOUNT -2
  status      built
  summary     Count the ones in a string
  since       2.6.0
  flags       readonly
  complexity  O(N) for N bytes in the range.
  cost        linear
  history     7.0.0 `BIT` or `BYTE` gives the unit of the range.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    range? block
      start integer
      end-unit-block? block
        end integer
        unit? oneof since=7.0.0
          byte token BYTE
          bit token BIT
  reply       int >=0

BITFIELD -2
  status      built
  summary     Read, set and increment integers of any width within a string
  since       3.2.0
  flags       write denyoom
  complexity  O(N) for N operations.
  key         RW access update variable_flags at 1
  note        GET only reads; SET and INCRBY also write
  extract     bitfield
  route       one-slot
  copies      same
  args
    key key @0
    operation* oneof
      get-block block GET
        encoding string
        offset integer
      write block
        overflow-block? oneof OVERFLOW
          wrap token WRAP
          sat token SAT
          fail token FAIL
        write-operation oneof
          set-block block SET
            encoding string
            offset integer
            value integer
          incrby-block block INCRBY
            encoding string
            offset integer
            increment integer
  reply       array of (int | null)

BITFIELD_RO -2
  status      built
  summary     Read integers of any width within a string
  since       6.0.0
  flags       readonly fast
  complexity  O(N) for N operations.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    get-block* block GET each-token
      encoding string
      offset integer
  reply       array of int

BITOP -4
  status      built
  summary     Combine strings bit by bit and store the result
  since       2.6.0
  flags       write denyoom
  complexity  O(N) for N bytes in the strings.
  cost        linear
  history     8.2.0 `DIFF`, `DIFF1` and `ANDOR` compare the first source with the others; `ONE` keeps bits
              that a single source has.
  key         OW update at 2
  key         RO access at 3 to -1
  route       one-slot
  copies      same
  effect      values
  args
    operation oneof
      and token AND
      or token OR
      xor token XOR
      not token NOT
      diff token DIFF since=8.2.0
      diff1 token DIFF1 since=8.2.0
      andor token ANDOR since=8.2.0
      one token ONE since=8.2.0
    destkey key @0
    key+ key @1
  reply       int >=0

BITPOS -3
  status      built
  summary     Where the first one or zero of a string stands
  since       2.8.7
  flags       readonly
  complexity  O(N) for N bytes in the range.
  cost        linear
  history     7.0.0 `BIT` or `BYTE` gives the unit of the range.
  key         RO access at 1
  route       one-slot
  args
    key key @0
    bit integer
    range? block
      start integer
      end-unit-block? block
        end integer
        unit? oneof since=7.0.0
          byte token BYTE
          bit token BIT
  reply       int >=-1

GETBIT 3
  status      built
  summary     One bit of a string
  since       2.2.0
  flags       readonly fast
  complexity  O(1)
  key         RO access at 1
  route       one-slot
  args
    key key @0
    offset integer
  reply       int 0..1

SETBIT 4
  status      built
  summary     Set or clear one bit of a string
  since       2.2.0
  flags       write denyoom
  complexity  O(1)
  key         RW access update at 1
  route       one-slot
  copies      same
  args
    key key @0
    offset integer
    value integer
  reply       int 0..1
