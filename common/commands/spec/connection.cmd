group connection
acl   connection

AUTH -2
  status      built
  summary     Log in with a password, or as a named user
  since       1.0.0
  flags       noscript loading stale fast no_auth allow_busy
  complexity  O(N) for a user with N passwords.
  history     6.0.0 A user's name can precede the password.
  route       local
  args
    username? string since=6.0.0
    password string
  reply       simple "OK"

CLIENT -2
  summary     Inspect and control connections
  since       2.4.0
  acl         -
  complexity  Each subcommand has its own cost.

CLIENT CACHING 3
  status      built
  summary     Whether the next command's keys are tracked
  since       6.0.0
  flags       noscript loading stale
  complexity  O(1)
  route       local
  args
    mode oneof
      yes token YES
      no token NO
  reply       simple "OK"

CLIENT CAPA -3
  status      built
  summary     Announce this client's capabilities; with `redirect`, a replica names its primary
  since       8.0.0
  flags       noscript loading stale allow_busy
  complexity  O(1)
  route       local
  args
    capability+ string
  reply       simple "OK"

CLIENT GETNAME 2
  status      built
  summary     The name of this connection
  since       2.6.9
  flags       noscript loading stale
  complexity  O(1)
  route       local
  reply       bulk | null

CLIENT GETREDIR 2
  status      built
  summary     Where the invalidations of this connection's tracking go
  since       6.0.0
  flags       noscript loading stale
  complexity  O(1)
  route       local
  reply       int >=-1

CLIENT HELP 2
  status      built
  summary     The subcommands of CLIENT
  since       5.0.0
  flags       loading stale
  complexity  O(1)
  route       local
  reply       array of simple

CLIENT ID 2
  status      built
  summary     The id of this connection
  since       5.0.0
  flags       noscript loading stale
  complexity  O(1)
  route       local
  reply       int >=1

CLIENT IMPORT-SOURCE 3
  status      built
  summary     Whether this connection sees expired keys while import-mode is on
  since       8.1.0
  flags       noscript loading stale
  complexity  O(1)
  route       refused
  args
    enabled oneof
      on token ON
      off token OFF
  reply       simple "OK"

CLIENT INFO 2
  status      built
  summary     The properties and counters of this connection
  since       6.2.0
  flags       noscript loading stale
  tips        nondeterministic_output
  complexity  O(1)
  route       local
  reply       verbatim

CLIENT KILL -3
  status      built
  summary     Close connections, by address or by filters
  since       2.4.0
  flags       admin noscript loading stale
  complexity  O(N) for N connections.
  history     2.8.12 Pairs of a keyword and a value select the connections.
  history     2.8.12 `ID` selects one connection.
  history     3.2.0 `TYPE master` selects the link to the primary.
  history     5.0.0 `TYPE replica` means the same as `TYPE slave`.
  history     6.2.0 `LADDR` selects by the server's own address.
  history     7.4.0 `MAXAGE` selects old connections.
  history     9.0.0 Selects by `CAPA`, `DB`, `FLAGS`, `IDLE`, `IP`, `LIB-NAME`, `LIB-VER`, `NAME` or `TYPE
              primary`; `NOT-` inverts a filter.
  route       local
  args
    filter oneof
      old-format string deprecated=2.8.12 shown=ip:port
      new-format+ oneof
        client-id? integer ID since=2.8.12
        client-type? oneof TYPE since=2.8.12
          normal token NORMAL
          master token MASTER since=3.2.0
          primary token PRIMARY since=9.0.0
          slave token SLAVE
          replica token REPLICA since=5.0.0
          pubsub token PUBSUB
        username? string USER
        addr? string ADDR shown=ip:port
        laddr? string LADDR since=6.2.0 shown=ip:port
        skipme? oneof SKIPME
          yes token YES
          no token NO
        maxage? integer MAXAGE since=7.4.0
        name? string NAME since=9.0.0
        idle? integer IDLE since=9.0.0
        flags? string FLAGS since=9.0.0
        lib-name? string LIB-NAME since=9.0.0
        lib-ver? string LIB-VER since=9.0.0
        db? integer DB since=9.0.0
        capa? string CAPA since=9.0.0
        ip? string IP since=9.0.0
        not-type? oneof NOT-TYPE since=9.0.0
          normal token NORMAL
          primary token PRIMARY
          replica token REPLICA
          pubsub token PUBSUB
        not-id* integer NOT-ID since=9.0.0
        not-user? string NOT-USER since=9.0.0
        not-addr? string NOT-ADDR since=9.0.0
        not-laddr? string NOT-LADDR since=9.0.0
        not-name? string NOT-NAME since=9.0.0
        not-flags? string NOT-FLAGS since=9.0.0
        not-lib-name? string NOT-LIB-NAME since=9.0.0
        not-lib-ver? string NOT-LIB-VER since=9.0.0
        not-db? integer NOT-DB since=9.0.0
        not-capa? string NOT-CAPA since=9.0.0
        not-ip? string NOT-IP since=9.0.0
  reply       simple "OK" | int >=0

CLIENT LIST -2
  status      built
  summary     The properties and counters of all connections
  since       2.4.0
  flags       admin noscript loading stale
  tips        nondeterministic_output
  complexity  O(N) for N connections.
  history     2.8.12 Each line begins with `id`.
  history     5.0.0 `TYPE` selects one kind of connection.
  history     6.0.0 Lines show `user`.
  history     6.2.0 `ID` selects connections. Lines show `laddr`, `redir`, `argv-mem` and `tot-mem`.
  history     7.0.0 Lines show `multi-mem`, `rbp`, `rbs` and `resp`.
  history     7.0.3 `ssub` counts the subscribed shard channels.
  history     8.1.0 Selects by `ADDR`, `LADDR`, `MAXAGE`, `SKIPME` or `USER`, as CLIENT KILL does.
  history     9.0.0 Selects by `CAPA`, `DB`, `FLAGS`, `IDLE`, `IP`, `LIB-NAME`, `LIB-VER`, `NAME` or `TYPE
              primary`; `NOT-` inverts a filter.
  route       local
  args
    client-type? oneof TYPE since=5.0.0
      normal token NORMAL
      master token MASTER
      primary token PRIMARY since=9.0.0
      replica token REPLICA
      pubsub token PUBSUB
    client-id* integer ID since=6.2.0
    username? string USER since=8.1.0
    addr? string ADDR since=8.1.0 shown=ip:port
    laddr? string LADDR since=8.1.0 shown=ip:port
    skipme? oneof SKIPME since=8.1.0
      yes token YES
      no token NO
    maxage? integer MAXAGE since=8.1.0
    name? string NAME since=9.0.0
    idle? integer IDLE since=9.0.0
    flags? string FLAGS since=9.0.0
    lib-name? string LIB-NAME since=9.0.0
    lib-ver? string LIB-VER since=9.0.0
    db? integer DB since=9.0.0
    capa? string CAPA since=9.0.0
    ip? string IP since=9.0.0
    not-type? oneof NOT-TYPE since=9.0.0
      normal token NORMAL
      primary token PRIMARY
      replica token REPLICA
      pubsub token PUBSUB
    not-id* integer NOT-ID since=9.0.0
    not-user? string NOT-USER since=9.0.0
    not-addr? string NOT-ADDR since=9.0.0
    not-laddr? string NOT-LADDR since=9.0.0
    not-name? string NOT-NAME since=9.0.0
    not-flags? string NOT-FLAGS since=9.0.0
    not-lib-name? string NOT-LIB-NAME since=9.0.0
    not-lib-ver? string NOT-LIB-VER since=9.0.0
    not-db? integer NOT-DB since=9.0.0
    not-capa? string NOT-CAPA since=9.0.0
    not-ip? string NOT-IP since=9.0.0
  reply       verbatim

CLIENT NO-EVICT 3
  status      built
  summary     Whether this connection may be closed when clients use too much memory
  since       7.0.0
  flags       admin noscript loading stale
  complexity  O(1)
  route       local
  args
    enabled oneof
      on token ON
      off token OFF
  reply       simple "OK"

CLIENT NO-TOUCH 3
  status      built
  summary     Whether this connection's reads count as use of a key
  since       7.2.0
  flags       noscript loading stale
  complexity  O(1)
  route       local
  args
    enabled oneof
      on token ON
      off token OFF
  reply       simple "OK"

CLIENT PAUSE -3
  status      built
  summary     Pause all commands, or only writes, for some time
  since       3.0.0
  flags       admin noscript loading stale
  complexity  O(1)
  history     6.2.0 With `WRITE`, reads continue.
  route       local
  args
    timeout integer
    mode? oneof since=6.2.0
      write token WRITE
      all token ALL
  reply       simple "OK"

CLIENT REPLY 3
  status      built
  summary     Whether this connection gets replies
  since       3.2.0
  flags       noscript loading stale
  complexity  O(1)
  route       local
  args
    action oneof
      on token ON
      off token OFF
      skip token SKIP
  reply       simple "OK" | nothing

CLIENT SETINFO 4
  status      built
  summary     Name the library that this connection uses
  since       7.2.0
  flags       noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(1)
  route       local
  args
    attr oneof
      libname string LIB-NAME
      libver string LIB-VER
  reply       simple "OK"

CLIENT SETNAME 3
  status      built
  summary     Name this connection
  since       2.6.9
  flags       noscript loading stale
  tips        request_policy:all_nodes response_policy:all_succeeded
  complexity  O(1)
  route       local
  args
    connection-name string
  reply       simple "OK"

CLIENT TRACKING -3
  status      built
  summary     Whether this connection is told when keys that it read change
  since       6.0.0
  flags       noscript loading stale
  complexity  O(1) without prefixes.
  route       local
  args
    status oneof
      on token ON
      off token OFF
    client-id? integer REDIRECT
    prefix* string PREFIX each-token
    bcast? token BCAST
    optin? token OPTIN
    optout? token OPTOUT
    noloop? token NOLOOP
  reply       simple "OK"

CLIENT TRACKINGINFO 2
  status      built
  summary     How this connection's tracking is set
  since       6.2.0
  flags       noscript loading stale
  complexity  O(1)
  route       local
  reply       {flags: set of bulk, redirect: int >=-1, prefixes: array of bulk | set of bulk}

CLIENT UNBLOCK -3
  status      built
  summary     Wake another connection that waits in a blocking command
  since       5.0.0
  flags       admin noscript loading stale
  complexity  O(1)
  route       local
  args
    client-id integer
    unblock-type? oneof
      timeout token TIMEOUT
      error token ERROR
  reply       int 0..1

CLIENT UNPAUSE 2
  status      built
  summary     End a CLIENT PAUSE
  since       6.2.0
  flags       admin noscript loading stale
  complexity  O(N) for N waiting clients.
  route       local
  reply       simple "OK"

ECHO 2
  status      built
  summary     Answer with the given bytes
  since       1.0.0
  flags       loading stale fast
  complexity  O(1)
  route       local
  across      allowed
  args
    message string
  reply       bulk

HELLO -1
  status      built
  summary     Agree on a protocol version, and log in and take a name if wanted
  since       6.0.0
  flags       noscript loading stale fast no_auth allow_busy
  complexity  O(1)
  history     6.2.0 A plain `HELLO` describes the connection and keeps its protocol.
  route       local
  args
    arguments? block
      protover integer
      auth? block AUTH
        username string
        password string
      clientname? string SETNAME
  reply       {server: bulk, version: bulk, proto: int 2..3, id: int >=1, mode: bulk, role: bulk,
              modules: array of any}

PING -1
  status      built
  summary     Answer, to show that the server is there
  since       1.0.0
  flags       fast
  tips        request_policy:all_shards response_policy:all_succeeded
  complexity  O(1)
  route       local
  across      allowed
  args
    message? string
  reply       simple | bulk | resp2 [bulk "pong", bulk]

QUIT -1
  status      built
  summary     Close this connection
  since       1.0.0
  flags       noscript loading stale fast no_auth allow_busy
  complexity  O(1)
  deprecated  7.2.0 no command: a client can disconnect at any time
  route       local
  reply       simple "OK"

RESET 1
  status      built
  summary     Reset this connection to its initial state
  since       6.2.0
  flags       noscript loading stale fast no_auth allow_busy
  complexity  O(1)
  route       local
  reply       simple "RESET"

SELECT 2
  status      built
  summary     Change the database of this connection
  since       1.0.0
  flags       loading stale fast
  complexity  O(1)
  route       local
  across      allowed
  args
    index integer
  reply       simple "OK"
