group server

ACL -2
  summary     Manage users and what they may do
  since       6.0.0
  complexity  Each subcommand has its own cost.

ACL CAT -2
  status      built
  summary     The categories of commands, or the commands of one
  since       6.0.0
  flags       noscript loading stale
  complexity  O(1)
  route       local
  args
    category? string
  reply       array of bulk

ACL DELROLE -3
  status      built
  summary     Remove roles that no user has
  since       9.2.0
  level       extended
  flags       admin noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(N) for N users and roles.
  route       all-shards:all
  args
    rolename+ string
  reply       int >=0

ACL DELUSER -3
  status      built
  summary     Remove users and close their connections
  since       6.0.0
  flags       admin noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(N) for N given users.
  route       all-shards:all
  args
    username+ string
  reply       int >=0

ACL DIGEST 2
  status      built
  summary     A hash of all users and roles
  since       9.2.0
  level       extended
  flags       admin noscript loading stale
  complexity  O(N) for N users and roles.
  route       local
  reply       bulk

ACL DRYRUN -4
  status      built
  summary     Whether a user might run a command
  since       7.0.0
  flags       admin noscript loading stale
  complexity  O(1).
  route       local
  args
    username string
    command string
    arg* string
  reply       simple "OK" | bulk

ACL GENPASS -2
  status      built
  summary     A password made of random digits
  since       6.0.0
  flags       noscript loading stale
  complexity  O(1)
  route       local
  args
    bits? integer
  reply       bulk

ACL GETROLE 3
  status      built
  summary     The rules and the users of one role
  since       9.2.0
  level       extended
  flags       admin noscript loading stale
  complexity  O(N) for N users and roles.
  route       local
  args
    rolename string
  reply       {commands: bulk, keys: bulk, channels: bulk, databases: bulk, selectors: array of
              {commands: bulk, keys: bulk, channels: bulk, databases: bulk}, users: array of bulk} | null

ACL GETUSER 3
  status      built
  summary     The rules of one user
  since       6.0.0
  flags       admin noscript loading stale
  complexity  O(N) for N rules.
  history     6.2.0 `channels` shows which channels the user may use.
  history     7.0.0 The reply has `selectors`. `keys` and `channels` are strings in the syntax of ACL SETUSER.
  route       local
  args
    username string
  reply       {flags: set of bulk, passwords: array of bulk, commands: bulk, keys: bulk, channels:
              bulk, selectors: array of {commands: bulk, keys: bulk, channels: bulk},
              roles?: array of bulk} | null

ACL HELP 2
  status      built
  summary     The subcommands of ACL
  since       6.0.0
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

ACL LIST 2
  status      built
  summary     The rules of all users, as an ACL file has them
  since       6.0.0
  flags       admin noscript loading stale
  complexity  O(N) for N users.
  route       local
  reply       array of bulk

ACL LOAD 2
  status      built
  summary     Read the ACL file again
  since       6.0.0
  flags       admin noscript loading stale
  complexity  O(N) for N users.
  route       all-shards:ok
  reply       simple "OK"

ACL LOG -2
  status      built
  summary     Show or clear the log of denied commands and logins
  since       6.0.0
  flags       admin noscript loading stale
  complexity  O(N) for N entries.
  history     7.2.0 Each entry has a number, and the times of its first and latest denial.
  route       local
  args
    operation? oneof
      count integer
      reset token RESET
  reply       simple "OK" | array of {count: int >=1, reason: bulk, context: bulk, object: bulk,
              username: bulk, age-seconds: double, client-info: bulk, entry-id?: int,
              timestamp-created?: int, timestamp-last-updated?: int}

ACL ROLES 2
  status      built
  summary     The names of all roles
  since       9.2.0
  level       extended
  flags       admin noscript loading stale
  complexity  O(N) for N users and roles.
  route       local
  reply       array of bulk

ACL SAVE 2
  status      built
  summary     Write the ACL file
  since       6.0.0
  flags       admin noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(N) for N users.
  route       all-shards:ok
  reply       simple "OK"

ACL SETROLE -3
  status      built
  summary     Make a role or change its rules
  since       9.2.0
  level       extended
  flags       admin noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(N) for N users and roles.
  route       all-shards:ok
  args
    rolename string
    rule* string
  reply       simple "OK"

ACL SETUSER -3
  status      built
  summary     Make a user or change its rules
  since       6.0.0
  flags       admin noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(N) for N rules.
  history     6.2.0 `&pattern` grants channels.
  history     7.0.0 Parentheses enclose a further set of rights. `%R~` and `%W~` grant keys for reading or
              writing alone.
  route       all-shards:ok
  args
    username string
    rule* string
  reply       simple "OK"

ACL USERS 2
  status      built
  summary     The names of all users
  since       6.0.0
  flags       admin noscript loading stale
  complexity  O(N) for N users.
  route       local
  reply       array of bulk

ACL WHOAMI 2
  status      built
  summary     The user of this connection
  since       6.0.0
  flags       noscript loading stale
  complexity  O(1)
  route       local
  reply       bulk

BACKUP -2
  summary     Write a backup into the server's folder
  since       8.10.0
  complexity  Each subcommand has its own cost.

BACKUP ABORT 2
  status      built
  summary     Give up a backup that is not sealed
  since       8.10.0
  level       extended
  flags       admin noscript
  complexity  O(1)
  route       all-shards:one-ok
  reply       simple "OK"

BACKUP CLEANUP 2
  status      built
  summary     Delete the files of a sealed backup
  since       8.10.0
  level       extended
  flags       admin noscript
  complexity  O(1)
  route       all-shards:ok
  reply       simple "OK"

BACKUP HELP 2
  status      built
  summary     The subcommands of BACKUP
  since       8.10.0
  level       extended
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

BACKUP LIST 2
  status      built
  summary     The paths of the backup's finished files
  since       8.10.0
  level       extended
  flags       admin stale
  complexity  O(1)
  route       all-shards:concat
  reply       array of bulk

BACKUP SEAL 2
  status      built
  summary     Complete the backup with all writes so far
  since       8.10.0
  level       extended
  flags       admin noscript no_multi
  complexity  O(1)
  route       all-shards:ok
  reply       simple "OK"

BACKUP START 2
  status      built
  summary     Begin a backup: a snapshot, and the writes that follow it
  since       8.10.0
  level       extended
  flags       admin noscript
  complexity  O(1)
  route       all-shards:ok
  reply       simple "OK"

BACKUP STATUS 2
  status      built
  summary     The state of the backup
  since       8.10.0
  level       extended
  flags       admin stale
  complexity  O(1)
  route       all-shards:ok
  reply       {state: bulk, error: bulk, start_time: bulk, end_time: bulk}

BGREWRITEAOF 1
  status      built
  summary     Write a compact append-only file in the background
  since       1.0.0
  flags       admin noscript no_async_loading
  complexity  O(1)
  route       all-shards:ok
  reply       simple

BGSAVE -1
  status      built
  summary     Save the data to disk in the background
  since       1.0.0
  flags       admin noscript no_async_loading
  complexity  O(1)
  history     3.2.2 `SCHEDULE` postpones a snapshot that cannot start now.
  history     8.1.0 `CANCEL` abandons the snapshot.
  route       all-shards:ok
  args
    operation? oneof
      schedule token SCHEDULE since=3.2.2
      cancel token CANCEL since=8.1.0
      reclaim-block block
        reclaim token RECLAIM
        force? token FORCE
  reply       simple

COMMAND -1
  status      built
  summary     All that is declared about all commands
  since       2.8.13
  flags       loading stale
  acl         connection
  tips        nondeterministic_output_order
  complexity  O(N) for N commands.
  route       local
  reply       array of ([bulk, int, set of simple, int, int, int, set of simple, set of bulk, set of
              any, array of any | set of any])

COMMAND COUNT 2
  status      built
  summary     Number of commands
  since       2.8.13
  flags       loading stale
  acl         connection
  complexity  O(1)
  route       local
  reply       int >=1

COMMAND DOCS -2
  status      built
  summary     What commands are for and what arguments they take
  since       7.0.0
  flags       loading stale
  acl         connection
  tips        nondeterministic_output_order
  complexity  O(N) for N commands.
  route       local
  args
    command-name* string
  reply       map of bulk -> {summary: bulk, since: bulk, group: bulk, ...}

COMMAND GETKEYS -3
  status      built
  summary     The keys in a command
  since       2.8.13
  flags       loading stale
  acl         connection
  complexity  O(N) for N arguments.
  route       local
  args
    command string
    arg* string
  reply       array of bulk

COMMAND GETKEYSANDFLAGS -3
  status      built
  summary     The keys in a command, and what it does with each
  since       7.0.0
  flags       loading stale
  acl         connection
  complexity  O(N) for N arguments.
  route       local
  args
    command string
    arg* string
  reply       array of [bulk, set of simple]

COMMAND HELP 2
  status      built
  summary     The subcommands of COMMAND
  since       5.0.0
  flags       loading stale
  acl         connection
  complexity  O(1)
  route       local
  reply       array of simple

COMMAND INFO -2
  status      built
  summary     All that is declared about some commands
  since       2.8.13
  flags       loading stale
  acl         connection
  tips        nondeterministic_output_order
  complexity  O(N) for N commands.
  history     7.0.0 Without names, it describes every command.
  route       local
  args
    command-name* string
  reply       array of ([bulk, int, set of simple, int, int, int, set of simple, set of bulk, set of
              any, array of any | set of any] | null)

COMMAND LIST -2
  status      built
  summary     The names of all commands, or those that a filter lets through
  since       7.0.0
  flags       loading stale
  acl         connection
  tips        nondeterministic_output_order
  complexity  O(N) for N commands.
  route       local
  args
    filterby? oneof FILTERBY
      module-name string MODULE
      category string ACLCAT
      pattern pattern PATTERN
  reply       array of bulk

COMMANDLOG -2
  summary     Look at the commands that took long, or had a large request or reply
  since       8.1.0
  complexity  Each subcommand has its own cost.

COMMANDLOG GET 4
  status      built
  summary     The latest entries of a command log
  since       8.1.0
  flags       admin loading stale
  tips        request_policy:all_nodes nondeterministic_output
  complexity  O(N) for N entries.
  route       all-shards:concat
  args
    count integer
    type oneof
      slow token SLOW
      large-request token LARGE-REQUEST
      large-reply token LARGE-REPLY
  reply       array of [int >=0, int >=0, int >=0, array of bulk, bulk, bulk]

COMMANDLOG HELP 2
  status      built
  summary     The subcommands of COMMANDLOG
  since       8.1.0
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

COMMANDLOG LEN 3
  status      built
  summary     Number of entries in a command log
  since       8.1.0
  flags       admin loading stale
  tips        request_policy:all_nodes response_policy:agg_sum nondeterministic_output
  complexity  O(1)
  route       all-shards:sum
  args
    type oneof
      slow token SLOW
      large-request token LARGE-REQUEST
      large-reply token LARGE-REPLY
  reply       int >=0

COMMANDLOG RESET 3
  status      built
  summary     Empty a command log
  since       8.1.0
  flags       admin loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(N) for N entries.
  route       all-shards:ok
  args
    type oneof
      slow token SLOW
      large-request token LARGE-REQUEST
      large-reply token LARGE-REPLY
  reply       simple "OK"

CONFIG -2
  summary     Read and change the configuration
  since       2.0.0
  complexity  Each subcommand has its own cost.

CONFIG GET -3
  status      built
  summary     The values of the options whose names match patterns
  since       2.0.0
  flags       admin noscript loading stale
  complexity  O(N) for N options.
  history     7.0.0 One call can have several patterns.
  route       all-shards:any
  across      allowed
  args
    parameter+ string
  reply       map of bulk -> bulk

CONFIG HELP 2
  status      built
  summary     The subcommands of CONFIG
  since       5.0.0
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

CONFIG INFO -3
  status      built
  summary     The types, flags and valid values of the options whose names match patterns
  since       9.2.0
  flags       admin noscript loading stale
  complexity  O(N log N) for N options.
  route       all-shards:any
  across      allowed
  args
    pattern+ string
  reply       array of {name: bulk, type: bulk, flags: array of bulk, alias?: bulk, values?: array of bulk,
              range?: [bulk, bulk]}

CONFIG RESETSTAT 2
  status      built
  summary     Set the counters of INFO back to zero
  since       2.0.0
  flags       admin noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(1)
  route       all-shards:ok
  reply       simple "OK"

CONFIG REWRITE 2
  status      built
  summary     Write the current options to the configuration file, keeping its comments
  since       2.8.0
  flags       admin noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(1)
  route       all-shards:ok
  reply       simple "OK"

CONFIG SET -4
  status      built
  summary     Change options, all of them or none
  since       2.0.0
  flags       admin noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(N) for N options.
  history     7.0.0 Several options can change together.
  route       all-shards:ok
  args
    data+ block
      parameter string
      value string
  reply       simple "OK"

DBSIZE 1
  status      built
  summary     Number of keys in the database
  since       1.0.0
  flags       readonly fast
  acl         keyspace
  tips        request_policy:all_shards response_policy:agg_sum
  complexity  O(1)
  route       all-shards:sum
  unnamed     search
  reply       int >=0

DEBUG -2
  status      built
  summary     Tools for testing the server
  since       1.0.0
  flags       admin noscript loading stale
  complexity  Each subcommand has its own cost.
  syscmd
  route       all-shards:ok
  disk        undeclared
  unnamed     server
  reply       any

FLUSHALL -1
  status      built
  summary     Remove all keys of all databases
  since       1.0.0
  flags       write
  acl         keyspace dangerous
  tips        request_policy:all_shards response_policy:all_succeeded
  complexity  O(N) for N keys.
  history     4.0.0 `ASYNC` is accepted.
  history     6.2.0 `SYNC` is accepted.
  route       all-shards:ok
  unnamed     search
  args
    flush-type? oneof
      async token ASYNC since=4.0.0
      sync token SYNC since=6.2.0
  reply       simple "OK"

FLUSHDB -1
  status      built
  summary     Remove all keys of the database
  since       1.0.0
  flags       write
  acl         keyspace dangerous
  tips        request_policy:all_shards response_policy:all_succeeded
  complexity  O(N) for N keys.
  history     4.0.0 `ASYNC` is accepted.
  history     6.2.0 `SYNC` is accepted.
  route       all-shards:ok
  unnamed     search
  args
    flush-type? oneof
      async token ASYNC since=4.0.0
      sync token SYNC since=6.2.0
  reply       simple "OK"

HOTKEYS -2
  summary     Find the keys that take the most CPU time and network bytes
  since       8.6.0
  complexity  Each subcommand has its own cost.

HOTKEYS GET 2
  status      built
  summary     The report of the running or last hot key session
  since       8.6.0
  flags       admin noscript
  tips        nondeterministic_output request_policy:special response_policy:special
  complexity  O(N) for N reported keys.
  route       all-shards:ok
  reply       null | array of (map of bulk -> any)

HOTKEYS HELP 2
  status      built
  summary     The subcommands of HOTKEYS
  since       8.6.1
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

HOTKEYS RESET 2
  status      built
  summary     Free the report of a stopped hot key session
  since       8.6.0
  flags       admin noscript
  tips        request_policy:special
  complexity  O(1)
  route       all-shards:ok
  reply       simple "OK"

HOTKEYS START -2
  status      built
  summary     Start measuring CPU time and network bytes per key
  since       8.6.0
  flags       admin noscript
  tips        request_policy:special
  complexity  O(1)
  route       all-shards:ok
  args
    metrics block METRICS
      count integer
      cpu? token CPU
      net? token NET
    k? integer COUNT
    seconds? integer DURATION
    ratio? integer SAMPLE
    slots? block SLOTS
      count integer
      slot+ integer
  reply       simple "OK"

HOTKEYS STOP 2
  status      built
  summary     Stop measuring, and keep the report
  since       8.6.0
  flags       admin noscript
  tips        request_policy:special
  complexity  O(1)
  route       all-shards:ok
  reply       simple "OK" | null

INFO -1
  status      built
  summary     State and counters of the server, in sections
  since       1.0.0
  flags       loading stale
  acl         dangerous
  tips        nondeterministic_output request_policy:all_shards response_policy:special
  complexity  O(1)
  history     7.0.0 One call can name several sections.
  route       local
  args
    section* string
  reply       verbatim

LASTSAVE 1
  status      built
  summary     The Unix time in seconds of the last save that succeeded
  since       1.0.0
  flags       loading stale fast
  acl         admin dangerous
  tips        nondeterministic_output
  complexity  O(1)
  route       all-shards:min
  reply       int >=0

LATENCY -2
  summary     Inspect latency spikes
  since       2.8.13
  complexity  Each subcommand has its own cost.

LATENCY DOCTOR 2
  status      built
  summary     A readable report on latency spikes
  since       2.8.13
  flags       admin noscript loading stale
  tips        nondeterministic_output request_policy:all_nodes response_policy:special
  complexity  O(1)
  route       refused
  reply       verbatim

LATENCY GRAPH 3
  status      built
  summary     A text chart of an event's latest latencies
  since       2.8.13
  flags       admin noscript loading stale
  tips        nondeterministic_output request_policy:all_nodes response_policy:special
  complexity  O(1)
  route       refused
  args
    event string
  reply       verbatim

LATENCY HELP 2
  status      built
  summary     The subcommands of LATENCY
  since       2.8.13
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

LATENCY HISTOGRAM -2
  status      built
  summary     How long commands took, counted in powers of two
  since       7.0.0
  flags       admin noscript loading stale
  tips        nondeterministic_output request_policy:all_nodes response_policy:special
  complexity  O(N) for N commands.
  route       local
  args
    command* string
  reply       map of bulk -> {calls: int >=0, histogram_usec: map of int -> int}

LATENCY HISTORY 3
  status      built
  summary     The latest latencies of an event with their times
  since       2.8.13
  flags       admin noscript loading stale
  tips        nondeterministic_output request_policy:all_nodes response_policy:special
  complexity  O(1)
  route       all-shards:concat
  args
    event string
  reply       array of [int, int]

LATENCY LATEST 2
  status      built
  summary     The last and the highest latency of each event
  since       2.8.13
  flags       admin noscript loading stale
  tips        nondeterministic_output request_policy:all_nodes response_policy:special
  complexity  O(1)
  route       all-shards:concat
  reply       array of [bulk, int, int, int]

LATENCY RESET -2
  status      built
  summary     Forget the latencies of some or all events
  since       2.8.13
  flags       admin noscript loading stale
  tips        request_policy:all_nodes response_policy:agg_sum
  complexity  O(1)
  route       all-shards:sum
  args
    event* string
  reply       int >=0

LOLWUT -1
  status      built
  summary     A picture made of letters, and the version
  since       5.0.0
  flags       readonly fast
  complexity  O(1)
  route       local
  args
    version? integer VERSION
  reply       verbatim

MEMORY -2
  summary     Look at what memory is used for
  since       4.0.0
  complexity  Each subcommand has its own cost.

MEMORY BIGKEYS -2
  status      built
  summary     The keys that use most memory, known without a scan
  since       7.2.0
  flags       readonly
  acl         keyspace dangerous
  tips        nondeterministic_output
  complexity  O(1): at most 64 keys of each type are known
  route       all-shards:concat
  unnamed     server
  args
    type? string TYPE
    count? integer COUNT
    readable? token READABLE
  reply       array of {key: bulk, db: int >=0, type: bulk, bytes: int >=0}

MEMORY DOCTOR 2
  status      built
  summary     A report on memory, in words
  since       4.0.0
  tips        nondeterministic_output request_policy:all_shards response_policy:special
  complexity  O(1)
  route       refused
  reply       verbatim

MEMORY HELP 2
  status      built
  summary     The subcommands of MEMORY
  since       4.0.0
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

MEMORY HOTKEYS -2
  status      built
  summary     The keys that are used most
  since       7.2.0
  flags       readonly
  acl         keyspace dangerous
  tips        nondeterministic_output
  complexity  O(1): at most 128 keys are counted
  route       local
  unnamed     server
  args
    count? integer COUNT
    readable? token READABLE
  reply       array of {key: bulk, db: int >=0, type: bulk, hits: int >=0}

MEMORY MALLOC-STATS 2
  status      built
  summary     The allocator's statistics
  since       4.0.0
  tips        nondeterministic_output request_policy:all_shards response_policy:special
  complexity  The time grows with the allocated memory.
  route       local
  reply       verbatim | bulk

MEMORY PURGE 2
  status      built
  summary     Give memory back to the system where the allocator can
  since       4.0.0
  tips        request_policy:all_shards response_policy:all_succeeded
  complexity  The time grows with the allocated memory.
  route       all-shards:ok
  reply       simple "OK"

MEMORY STATS 2
  status      built
  summary     What memory is used for, in numbers
  since       4.0.0
  tips        nondeterministic_output request_policy:all_shards response_policy:special
  complexity  O(1)
  route       local
  reply       map of bulk -> (int | double | bulk | map of bulk -> int)

MEMORY USAGE -3
  status      built
  summary     How many bytes a key and its value take
  since       4.0.0
  flags       readonly
  complexity  O(N) for N measured elements.
  key         RO at 2
  route       one-slot
  disk        size
  args
    key key @0
    count? integer SAMPLES
  reply       int >=0 | null

MODULE -2
  summary     Load and unload modules
  since       4.0.0
  complexity  Each subcommand has its own cost.

MODULE HELP 2
  status      built
  summary     The subcommands of MODULE
  since       5.0.0
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

MODULE LIST 2
  status      built
  summary     The loaded modules
  since       4.0.0
  flags       admin noscript
  tips        nondeterministic_output_order
  complexity  O(1)
  route       local
  reply       array of {name: bulk, ver: int, path?: bulk, args?: array of bulk}

MODULE LOAD -3
  status      todo
  summary     Load a module
  since       4.0.0
  flags       admin noscript no_async_loading
  complexity  O(1)
  route       refused
  args
    path string
    arg* string
  reply       simple "OK"

MODULE LOADEX -3
  status      todo
  summary     Load a module with options and arguments
  since       7.0.0
  flags       admin noscript no_async_loading
  complexity  O(1)
  route       refused
  args
    path string
    configs* block CONFIG each-token
      name string
      value string
    args* string ARGS
  reply       simple "OK"

MODULE UNLOAD 3
  status      todo
  summary     Unload a module
  since       4.0.0
  flags       admin noscript no_async_loading
  complexity  O(1)
  route       refused
  args
    name string
  reply       simple "OK"

MONITOR 1
  status      built
  summary     See every command as it runs
  since       1.0.0
  flags       admin noscript loading stale
  complexity  O(N) for each reported command of N bytes.
  route       private:monitor
  reply       simple "OK"

RESTORE-ASKING -4
  status      built
  summary     Create a key from what DUMP made, while its slot moves
  since       3.0.0
  flags       write denyoom asking
  acl         keyspace dangerous
  complexity  O(N) for a value of size N.
  cost        linear
  history     3.0.0 `REPLACE` overwrites an existing key.
  history     5.0.0 With `ABSTTL`, `ttl` is a Unix time.
  history     5.0.0 `IDLETIME` and `FREQ` set what eviction knows of the key's use.
  syscmd
  key         OW update at 1
  route       one-slot
  disk        replaces
  copies      timed
  args
    key key @0
    ttl integer
    serialized-value string
    replace? token REPLACE since=3.0.0
    absttl? token ABSTTL since=5.0.0
    seconds? integer IDLETIME since=5.0.0
    frequency? integer FREQ since=5.0.0
  reply       simple "OK"

SAVE 1
  status      built
  summary     Save the data to disk and wait for it
  since       1.0.0
  flags       admin noscript no_async_loading no_multi
  complexity  O(N) for N saved keys.
  route       all-shards:ok
  reply       simple "OK"

SHUTDOWN -1
  status      built
  summary     Save if configured, and end the server
  since       1.0.0
  flags       admin noscript loading stale no_multi allow_busy
  complexity  O(N) for N saved keys.
  history     7.0.0 `NOW` skips the wait for replicas, `FORCE` exits despite a failed save, and `ABORT`
              cancels a waiting shutdown.
  history     9.0.0 `SAFE` and `FAILOVER` are accepted.
  route       refused
  args
    save-selector? oneof
      nosave token NOSAVE
      save token SAVE
    now? token NOW since=7.0.0
    force? token FORCE since=7.0.0
    abort? token ABORT since=7.0.0
    safe? token SAFE since=9.0.0
    failover? token FAILOVER since=9.0.0
    halt-block? block
      halt token HALT
      check? token CHECK
    restart-block? block
      restart token RESTART
      check? token CHECK
  reply       simple "OK" | nothing | {program: bulk, running: bulk, installed: bulk, replaced: bulk,
              problem: bulk, unsaved: bulk, changes: bulk}

SLOWLOG -2
  summary     Look at the commands that took long
  since       2.2.12
  complexity  Each subcommand has its own cost.

SLOWLOG GET -2
  status      built
  summary     The latest commands that took long
  since       2.2.12
  flags       admin loading stale
  tips        request_policy:all_nodes nondeterministic_output
  complexity  O(N) for N entries.
  history     4.0.0 An entry says which client sent the command.
  history     8.10.0 An entry says how many words the command had.
  route       all-shards:concat
  args
    count? integer
  reply       array of ([int >=0, int >=0, int >=0, array of bulk, bulk, bulk, int >=0] | [int >=0, int >=0,
              int >=0, array of bulk, bulk, bulk])

SLOWLOG HELP 2
  status      built
  summary     The subcommands of SLOWLOG
  since       6.2.0
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

SLOWLOG LEN 2
  status      built
  summary     Number of commands in the slow log
  since       2.2.12
  flags       admin loading stale
  tips        request_policy:all_nodes response_policy:agg_sum nondeterministic_output
  complexity  O(1)
  route       all-shards:sum
  reply       int >=0

SLOWLOG RESET 2
  status      built
  summary     Forget the commands in the slow log
  since       2.2.12
  flags       admin loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(N) for N entries.
  route       all-shards:ok
  reply       simple "OK"

SWAPDB 3
  status      built
  summary     Exchange two databases at once
  since       4.0.0
  flags       write fast
  acl         keyspace dangerous
  complexity  O(N) for N clients that watch keys or wait for keys.
  route       all-shards:ok
  unnamed     search
  args
    index1 integer
    index2 integer
  reply       simple "OK"

TIME 1
  status      built
  summary     The server's clock: Unix seconds, and microseconds
  since       2.6.0
  flags       loading stale fast
  tips        nondeterministic_output
  complexity  O(1)
  route       local
  reply       [bulk, bulk]

SETTLE -5
  status      built
  summary     Apply a batch of a proxy's regional counters once, and return their values
  since       8.6.0
  flags       write admin noscript no_multi no_mandatory_keys internal
  tips        nondeterministic_output
  complexity  O(N) for N items, at most 1024.
  syscmd
  key         RW access update at 4 count 0 first 1 step 8
  route       refused
  copies      refused
  effect      rewritten
  across      refused
  args
    sender string
    number integer
    origin integer
    numkeys integer
    items* block
      key key @0
      kind integer
      field string
      amount string
      deadline integer
      rule integer
      limit integer
      pace integer
  reply       array of (int | bulk | null)
