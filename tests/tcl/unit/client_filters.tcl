# The filters of CLIENT LIST and CLIENT KILL, CLIENT CAPA and CLIENT IMPORT-SOURCE.

# The sorted names of the clients that pass the filters.
proc listed {args} {
    set names {}
    foreach line [split [string trim [r client list {*}$args]] \n] { lappend names [client_line_field $line name] }
    return [lsort $names]
}

start_server {tags {clients torc external:skip} overrides {repl-diskless-sync-delay 0}} {
    r client setname me
    r select 0
    r acl setuser ann on nopass +@all ~* &*
    foreach name {one two} {
        set $name [redis [srv host] [srv port] 0 $::tls]
        [set $name] client setname $name
        set id($name) [[set $name] client id]
    }
    $one auth ann x
    $one select 3
    $one client setinfo lib-name lib
    $one client setinfo lib-ver 1.0
    $one client capa unknown redirect
    $two client no-touch on
    $two client no-evict on
    set addr [client_line_field [$one client info] addr]

    test "Each filter selects, and its NOT- form selects the others" {
        foreach {filter value} [list id $id(one) user ann addr $addr name one lib-name lib lib-ver 1.0 db 3 capa r] {
            assert_equal one [listed $filter $value] $filter
            assert_equal {me two} [listed not-$filter $value] $filter
        }
        foreach {filter value} [list type normal ip [srv host] laddr [srv host]:[srv port]] {
            assert_equal {me one two} [listed $filter $value] $filter
            assert_equal {} [listed not-$filter $value] $filter
        }
        assert_equal {} [listed ip 127.0.0]
        assert_equal {} [listed type primary]
        assert_equal {} [listed lib-name ""]
    }

    test "FLAGS needs all of its letters" {
        assert_equal two [listed flags Te]
        assert_equal {} [listed flags Tx]
        assert_equal {me one} [listed flags N]
        assert_equal {me one two} [listed not-flags Tx]
    }

    test "Filters combine, and ids add up" {
        assert_equal {one two} [listed skipme yes]
        assert_equal two [listed id $id(two) $id(one) not-db 3]
        assert_equal me [listed not-id $id(one) not-id $id(two)]
    }

    test "MAXAGE and IDLE count seconds" {
        assert_equal {} [listed maxage 100000]
        wait_for_condition 100 50 { [listed idle 1] eq {one two} } else { fail "they are not idle" }
        assert_equal {me one two} [listed maxage 1]
    }

    test "A bad filter is an error, and kills nothing" {
        assert_replies {
            {client kill name one idle 0}     {-ERR idle should be greater than 0}
            {client kill name one maxage x}   {-ERR maxage is not an integer or out of range}
            {client kill not-db 16}           {-ERR NOT-DB number should be between 0 and 15}
            {client kill not-user nosuch}     {-ERR No such user 'nosuch'}
            {client kill not-type x}          {-ERR Unknown client type 'x'}
            {client kill not-flags Z}         {-ERR Unknown flags found in the NOT-FLAGS filter: Z}
            {client list capa x}              {-ERR Unknown capa found in the provided filter: x}
            {client kill not-id x}            {-ERR syntax error}
            {client kill not-id 0}            {-ERR client-id should be greater than 0}
            {client kill not-idle 1}          {-ERR syntax error}
            {client kill name one db}         {-ERR syntax error}
            {client list id 1 x}              {-ERR Invalid client ID}
        }
        assert_equal {me one two} [listed]
    }

    test "CLIENT KILL takes the same filters" {
        assert_equal 1 [r client kill not-user ann]
        assert_equal {me one} [listed]
        assert_equal 1 [r client kill id 999999 $id(one) capa r]
        assert_equal me [listed]
    }
    $one close
    $two close

    test "In import mode, expired keys stay, and only the source sees them" {
        assert_error {ERR Server is not in import mode} { r client import-source on }
        r config set import-mode yes
        set source [redis [srv host] [srv port] 0 $::tls]
        $source client import-source on
        assert_equal I [client_line_field [$source client info] flags]
        $source set counter 1
        $source pexpireat counter 1
        assert_equal {} [r get counter]
        assert_equal 2 [$source incr counter]
        assert_equal {{} {0 {}} {}} [list [r keys counter] [r scan 0 count 1000] [r randomkey]]
        assert_equal {counter {0 counter} counter} [list [$source keys counter] [$source scan 0 count 1000] [$source randomkey]]
        assert_equal 1 [r dbsize]
        $source persist counter
        assert_equal 2 [r get counter]
        $source pexpireat counter 1
        r config set import-mode no
        wait_for_condition 100 50 { [r dbsize] == 0 } else { fail "it does not expire" }
        $source close
    }

    test "In import mode, nothing is evicted" {
        r set key value
        r config set import-mode yes maxmemory-policy allkeys-random maxmemory 1
        assert_error {OOM *} { r set other value }
        assert_equal 1 [r dbsize]
        r config set import-mode no
        wait_for_condition 100 50 { [r dbsize] == 0 } else { fail "it is not evicted" }
        r config set maxmemory 0
    }

    start_server {} {
        set redirect "REDIRECT [srv -1 host]:[srv -1 port]"

        test "A blocked client with CAPA redirect learns of the new primary" {
            set waiting [redis_deferring_client]
            $waiting client capa redirect
            $waiting read
            $waiting blpop list 0
            wait_for_blocked_client
            r replicaof [srv -1 host] [srv -1 port]
            assert_error $redirect { $waiting read }
            $waiting close
            wait_for_sync r
        }

        test "A replica redirects writes, and reads until READONLY" {
            assert_error {READONLY *} { r set a 1 }
            r client capa redirect
            foreach command {{set a 1} {get a} dbsize} { assert_error $redirect { r {*}$command } }
            assert_equal PONG [r ping]
            r readonly
            assert_equal {} [r get a]
            assert_error $redirect { r set a 1 }
            r readwrite
            assert_error $redirect { r get a }
        }

        test "EXEC is redirected if the role has changed since MULTI" {
            set admin [redis_client]
            $admin replicaof no one
            r multi
            r set a 1
            $admin replicaof [srv -1 host] [srv -1 port]
            assert_error $redirect { r exec }
            assert_equal PONG [r ping]
            $admin close
        }
    }
}
