# Users and their permissions. These tests focus on denials: a user can reach nothing that its rules do not allow.

# The replies on another user's connection, in the form that assert_replies expects.
proc as_user {name body} {
    set client [redis_client]
    $client auth $name any
    set code [catch {uplevel 1 [list {*}$body $client]} result options]
    $client close
    return -options $options $result
}

start_server {tags {acl}} {
    test "A user with key patterns cannot access other keys" {
        r acl setuser ann on nopass +@all ~a* resetchannels &a*
        r geoadd a:geo 1 1 x
        r rpush a:list 1 2
        r zadd a:set 1 m
        r set secret word
        as_user ann {assert_replies {
            {get secret}                                            {-NOPERM No permissions to access a key}
            {get a:none}                                            {}
            {mset a:1 1 b 1}                                        {-NOPERM*}
            {copy secret a:1}                                       {-NOPERM*}
            {rename a:list b}                                       {-NOPERM*}
            {lmove a:list b left left}                              {-NOPERM*}
            {lmpop 2 a:list secret left}                            {-NOPERM*}
            {zunionstore b 1 a:set}                                 {-NOPERM*}
            {bitop and a:1 a:2 secret}                              {-NOPERM*}
            {xread streams a secret 0 0}                            {-NOPERM*}
            {xreadgroup group streams g streams secret 0}           {-NOPERM*}
            {memory usage secret}                                   {-NOPERM*}
            {object encoding secret}                                {-NOPERM*}
            {watch secret}                                          {-NOPERM*}
            {sort a:list store a:1 store b}                         {-NOPERM*}
            {sort a:list by nosort get secret}                      {-ERR GET option of SORT denied*}
            {sort a:list limit 0 1 get secret}                      {-ERR GET option of SORT denied*}
            {sort_ro a:list by x*}                                  {-ERR BY option of SORT denied*}
            {sort a:list by nosort}                                 {1 2}
            {georadius a:geo 1 1 9 km store a:1 store b}            {-NOPERM*}
            {georadius a:geo 1 1 9 km store a:1 storedist b}        {-NOPERM*}
            {georadiusbymember a:geo x 9 km storedist a:1 storedist b}  {-NOPERM*}
            {migrate 127.0.0.1 1 {} 0 9 keys a:1 secret}            {-NOPERM*}
            {eval {return redis.call('get','secret')} 0}            {-ERR ACL failure in script: No permissions to access a key*}
            {eval {return redis.pcall('get','secret')} 1 secret}    {-NOPERM*}
            {eval {return redis.acl_check_cmd('get','secret')} 0}   {}
            {eval {return redis.acl_check_cmd('get','a')} 0}        1
            {publish b x}                                           {-NOPERM No permissions to access a channel}
            {spublish b x}                                          {-NOPERM No permissions to access a channel}
            {publish a x}                                           0
            {psubscribe a:*}                                        {-NOPERM*}
        }}
        assert_equal {a:geo a:list a:set secret} [lsort [r keys *]]
    }

    test "A queued command is checked again when it runs" {
        r acl setuser bob on nopass +@all ~*
        set client [redis_client]
        $client auth bob any
        $client multi
        $client set k 1
        $client ping
        r acl setuser bob -set
        assert_error {NOPERM ACLs rules changed between the moment*no permission to execute the command*} {$client exec}
        assert_equal 0 [r exists k]
        $client close
    }

    test "A user's description recreates the same user" {
        foreach rules {
            {on >secret ~* &* +@all}
            {on nopass %R~r* %W~w* ~rw* &x &y* +@read -get +select|0 +config|get}
            {off (~a +get) (%R~b &c +@all -@dangerous)}
            {on skip-sanitize-payload resetchannels -@all}
        } {
            r acl setuser one reset {*}$rules
            set line [lsearch -inline [r acl list] "user one *"]
            r acl setuser two reset {*}[lrange $line 2 end]
            assert_equal [string map {"user one " ""} $line] \
                [string map {"user two " ""} [lsearch -inline [r acl list] "user two *"]]
        }
    }

    test "Nothing changes when one of several rules is wrong" {
        r acl setuser eve on >old ~a +get
        set before [r acl getuser eve]
        assert_error {*modifier '+nix'*Unknown command*} {r acl setuser eve resetpass >new ~b +nix}
        assert_equal $before [r acl getuser eve]
        assert_error {*modifier '+nix'*} {r acl setuser nobody on +nix}
        assert_equal {} [r acl getuser nobody]
    }

    test "An empty rule changes nothing" {
        r acl setuser blank on "" +get
        assert_equal "-@all +get" [dict get [r acl getuser blank] commands]
        r acl deluser blank
    }

    test "CLIENT subcommands know a connection's user" {
        r acl setuser eve on nopass +@all
        set client [redis_client]
        $client auth eve any
        assert_match {*user=eve*} [$client client info]
        assert_equal 0 [r client kill user ann]
        assert_error {ERR No such user 'nix'} {r client kill user nix}
        assert_equal 1 [r client kill user eve]
        assert_error {*} {$client ping}
        $client close
    }

    test "Passwords are never shown" {
        r config set slowlog-log-slower-than 0
        r acl setuser eve >very-secret
        r config set slowlog-log-slower-than -1
        assert_no_match {*very-secret*} [r slowlog get 10]
        assert_no_match {*very-secret*} [r acl list]
    }
}

# Creates a directory with an ACL file.
proc folder_with_users {text} {
    set folder [tmpdir acl]
    write_bytes $folder/users.acl $text
    return $folder
}

set folder [folder_with_users "# people\nuser ann on >a ~* &* +@all\nuser bob on >b ~b* +@all\n"]
start_server [list overrides [list dir $folder aclfile users.acl requirepass boss] tags {acl}] {
    test "requirepass applies if the ACL file does not define the default user" {
        set client [redis_client]
        assert_error {NOAUTH*} {$client ping}
        assert_error {WRONGPASS*} {$client auth x}
        assert_equal OK [$client auth boss]
        $client close
    }

    test "ACL LOAD disconnects only clients whose login it revokes" {
        r auth boss
        set users {ann bob cat dan eve fay gus}
        foreach name $users {
            r acl setuser $name on >$name +ping
            set $name [redis_client]
            [set $name] auth $name $name
        }
        r acl setuser eve nopass
        r acl setuser gus +monitor
        write_bytes $folder/users.acl [join {
            "user ann on >a >ann >more ~* &* +@all" "user bob on >b >bob ~c* +@all"
            "user cat on >other +ping" "user dan off >dan +ping" "user eve on >eve +ping" "user gus on >gus +ping"
        } "\n"]
        assert_equal OK [r acl load]
        assert_equal PONG [$ann ping]
        assert_equal {} [$bob get c]
        assert_error {NOPERM*} {$bob get b}
        foreach name {cat dan eve fay gus} { assert_error {*I/O error*} {[set $name] ping} }
        assert_equal {ann bob cat dan default eve gus} [r acl users]
        foreach name $users { [set $name] close }
    } {} {torc}

    test "Rights without a tilde are for the empty key" {
        r acl setuser ann resetkeys %R
        assert_equal OK [r acl dryrun ann get ""]
        assert_match {*no permissions*} [r acl dryrun ann get a]
        assert_match {*no permissions*} [r acl dryrun ann set "" a]
        assert_error {*Syntax error} {r acl setuser ann %}
    }

    test "A broken ACL file changes nothing, and says where it is broken" {
        set before [r acl list]
        write_bytes $folder/users.acl "user ann on\nuser bob +nix\nhallo\n"
        assert_error {*users.acl:2: *Unknown command*users.acl:3: *no change to the previously active*} {r acl load}
        assert_equal $before [r acl list]
    }

    test "ACL SAVE writes what ACL LOAD reads" {
        r acl setuser ann resetkeys ~x (+get ~y) skip-sanitize-payload
        set before [r acl list]
        assert_equal OK [r acl save]
        r acl deluser ann
        assert_equal OK [r acl load]
        assert_equal $before [r acl list]
    }
}

start_server {overrides {user "rep on >sync +psync +replconf +ping +@admin"} tags {acl repl}} {
    r set key value
    start_server [list overrides [list masteruser rep masterauth sync]] {
        test "A replica logs in as its masteruser" {
            r -1 acl setuser default >other
            r -1 auth other
            r replicaof [srv -1 host] [srv -1 port]
            wait_for_sync [srv 0 client]
            assert_equal value [r get key]
        }
    }
}

start_server {tags {acl external:skip}} {
    test "Users have the present rights of their roles, also after a restart" {
        assert_replies {
            {acl setuser ann role=ann}                {-ERR*role does not exist}
            {acl setrole ann nopass}                  {-ERR*Syntax error}
            {acl setrole a,b}                         {-ERR Role names can't contain commas}
            {acl setrole ann ~* &* +@all}             OK
            {acl setrole log (+set ~log)}             OK
            {acl setuser ann on nopass role=log,ann}  OK
            {acl delrole none log}                    {-ERR Role 'log' is assigned*}
            {acl deluser { ann}}                      0
            {acl roles}                               {ann log}
            {acl users}                               {ann default}
        }
        as_user ann {assert_replies {
            {acl setrole ann reset ~a +get}           OK
            {get a}                                   {}
            {set log 1}                               OK
            {get log}                                 {-NOPERM*}
        }}
        set digest [r acl digest]
        r config rewrite
        restart_server 0 true false
        assert_equal [list $digest OK ann] [list [r acl digest] [r acl dryrun ann get a] [dict get [r acl getrole log] users]]
        assert_equal {log ann} [dict get [r acl getuser ann] roles]
        r acl setuser ann resetroles
        assert_equal 2 [r acl delrole ann log]
    }

    test "The conditions of EXEC need the rights to their keys, in the database of MULTI" {
        r acl setuser bob on nopass +@all ~a %W~b db=1
        as_user bob {assert_replies {
            multi OK  {select 1} QUEUED  {EXEC nx a}  {-EXECABORT*NOPERM*database}
            multi OK  {select 1} QUEUED  exec         OK
            multi OK  {set b 1} QUEUED   {EXEC nx b}  {-EXECABORT*NOPERM*key}
            multi OK  {set b 1} QUEUED   {EXEC nx a}  OK
        }}
    }
}
