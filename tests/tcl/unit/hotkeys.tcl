# HOTKEYS: the keys that take the most CPU time and network bytes.

proc hot {field {client r}} { dict get [lindex [$client hotkeys get] 0] $field }

proc hotkeys_again {args} {
    r hotkeys stop
    r hotkeys start {*}$args
}

start_server {tags {hotkeys torc external:skip}} {
    test "Without a session there is no report, and bad options start none" {
        assert_replies {
            {hotkeys start metrics}                 {-ERR METRICS parameter is required}
            {hotkeys start metrics 0 cpu}           {-ERR METRICS count must be > 0 and <= 2}
            {hotkeys start metrics 2 cpu}           {-ERR METRICS count does not match number of metric types provided}
            {hotkeys start metrics 2 cpu cpu}       {-ERR METRICS CPU defined more than once!}
            {hotkeys start metrics 1 cpu count 65}  {-ERR COUNT must be between 1 and 64}
            {hotkeys start metrics 1 cpu count}     {-ERR syntax error}
            {hotkeys start metrics 1 cpu slots 1 1} {-ERR SLOTS parameter cannot be used in non-cluster mode}
        }
        assert_equal {} [r hotkeys get]
        assert_equal {} [r hotkeys stop]
    }

    test "Bytes are those of request and reply, shared among the keys" {
        r hotkeys start metrics 1 net count 2
        assert_error {ERR * already in progress} { r hotkeys start metrics 1 net }
        assert_error {ERR * stop tracking first} { r hotkeys reset }
        r set a 1
        r mset a 1 b 2
        r multi
        r get nokey
        r exec
        r ping
        r hotkeys stop
        r set later [string repeat x 1000]
        assert_equal {a 55 nokey 29} [hot by-net-bytes]
        assert_equal {0 108} [list [hot tracking-active] [hot total-net-bytes]]
        assert_error {*not known*} { hot by-cpu-time-us }
        r hotkeys reset
        assert_equal {} [r hotkeys get]
    }

    test "A hot key stands out among more keys than the sketch holds" {
        hotkeys_again metrics 2 cpu net
        for {set i 0} {$i < 300} {incr i} { r get cold:$i }
        r eval {for i = 1, 20000 do redis.call('get', 'inner') end} 1 busy
        r set wide [string repeat x 50000]
        for {set i 300} {$i < 600} {incr i} { r get cold:$i }
        assert_morethan [dict get [hot by-cpu-time-us] busy] 100
        assert_equal {wide 50038} [lrange [hot by-net-bytes] 0 1]
        assert_no_match *inner* [r hotkeys get]
    }

    test "Names need the right to list keys" {
        r acl setuser operator on nopass +hotkeys
        set operator [redis_client]
        $operator auth operator x
        assert_equal {(redacted) 50038} [lrange [hot by-net-bytes $operator] 0 1]
        assert_no_match *busy* [$operator hotkeys get]
        r acl setuser operator +memory|hotkeys
        assert_equal wide [lindex [hot by-net-bytes $operator] 0]
        $operator close
    }

    test "SAMPLE measures a share of the commands, and DURATION ends the session" {
        hotkeys_again metrics 1 net sample 4
        for {set i 0} {$i < 400} {incr i} { r get k }
        assert_equal 10000 [hot net-bytes-all-commands-all-slots]
        assert_range [hot total-net-bytes] 1000 4500
        hotkeys_again metrics 1 net duration 1
        wait_for_condition 200 50 { ![hot tracking-active] } else { fail "it goes on" }
        assert_morethan_equal [hot collection-duration-ms] 1000
    }
}

start_server {overrides {cluster-enabled yes} tags {hotkeys torc external:skip}} {
    test "SLOTS selects commands" {
        r cluster addslotsrange 0 16383
        r hotkeys start metrics 1 net slots 3 1 2 15495
        r set a 1
        r set b 1
        assert_equal {{1 2} 15495} [hot selected-slots]
        assert_equal {a 32} [hot by-net-bytes]
        assert_equal {32 64} [list [hot net-bytes-all-commands-selected-slots] [hot net-bytes-all-commands-all-slots]]
    }
}
