# Client-side caching: a client must be notified of every change to a key that it cached. Redis's suite tests the individual
# messages; here a client keeps a real cache, which must never be stale.

# Sends PING, and applies all invalidations that arrive before its reply to the cache.
proc hear_invalidations {client cache_name} {
    upvar 1 $cache_name cache
    set message [$client ping]
    while {$message ne "PONG"} {
        if {[lindex $message 0] ne "invalidate"} { fail "'$message' came instead of an invalidation" }
        set keys [lindex $message 1]
        if {$keys eq ""} { array unset cache }
        foreach key $keys { unset -nocomplain cache($key) }
        set message [$client read]
    }
}

proc any_change {client key} {
    switch [expr {int(rand() * 12)}] {
        0 { $client set $key [expr {rand()}] }
        1 { $client del $key }
        2 { $client append $key x }
        3 { $client set $key soon px 1 }
        4 { $client multi; $client append $key 1; $client append $key 2; $client exec }
        5 { $client eval {redis.call('set', KEYS[1], ARGV[1])} 1 $key [expr {rand()}] }
        6 { $client mset $key 1 key:1 2 key:2 3 }
        7 { catch {$client rename $key key:3} }
        8 { catch {$client copy key:4 $key replace} }
        9 { $client pexpire $key 1 }
        10 { if {rand() < 0.2} { $client flushall } }
        11 { $client getset $key [expr {rand()}] }
    }
}

start_server {tags {tracking}} {
    foreach {mode limit} {{} 1000000 {} 5 {bcast} 1000000 {bcast prefix key:} 1000000 {optout noloop} 20} {
        test "A cache is never stale (tracking on $mode, $limit keys)" {
            r config set tracking-table-max-keys $limit
            set client [redis_client]
            $client hello 3
            $client client tracking on {*}$mode
            array unset cache
            set used 0
            for {set round 0} {$round < 1000} {incr round} {
                set key key:[expr {int(rand() * 30)}]
                if {rand() < 0.7} {
                    if {[info exists cache($key)]} {
                        incr used
                    } else {
                        set value [$client get $key]
                        while {[lindex $value 0] eq "invalidate"} {
                            foreach old [lindex $value 1] { unset -nocomplain cache($old) }
                            if {[lindex $value 1] eq ""} { array unset cache }
                            set value [$client read]
                        }
                        set cache($key) $value
                    }
                } else {
                    any_change r $key
                }
                if {$round % 10 == 0} {
                    after 2
                    r exists {*}[lmap n {0 1 2 3 4 5 6 7 8 9} { string cat key: $n }]
                    hear_invalidations $client cache
                    foreach {name value} [array get cache] {
                        set now [r get $name]
                        if {$value ne $now} {
                            hear_invalidations $client cache ;# it may have expired just now
                            if {[info exists cache($name)]} { fail "the cache has '$value' for $name, the server '$now'" }
                        }
                    }
                }
            }
            assert_morethan $used 50
            $client close
        }
    }

    test "Expired and evicted keys are invalidated" {
        set client [redis_client]
        $client hello 3
        $client client tracking on
        $client multi
        $client set soon 1 px 20
        $client get soon
        assert_equal {OK 1} [$client exec]
        assert_equal {invalidate soon} [$client read]
        r config set maxmemory-policy allkeys-random
        r set victim 1
        assert_equal 1 [$client get victim]
        r config set maxmemory 1
        assert_equal {invalidate victim} [$client read]
        r config set maxmemory 0
        r config set maxmemory-policy noeviction
        $client close
    }

    test "No state is kept for disconnected clients" {
        r config set tracking-table-max-keys 0
        set client [redis_client]
        $client client tracking on
        $client mget a b c
        assert_equal {3 3 1} [list [s tracking_total_keys] [s tracking_total_items] [s tracking_clients]]
        $client close
        wait_for_field r tracking_clients 0
        assert_equal {0 0} [list [s tracking_total_keys] [s tracking_total_items]]
    }

    test "RESET ends tracking, and CLIENT LIST shows it" {
        set client [redis_client]
        $client client tracking on bcast
        assert_match {*flags=tB *redir=0 *} [$client client info]
        $client reset
        assert_match {*flags=N *redir=-1 *} [$client client info]
        $client close
    }

    test "Options that contradict each other are refused" {
        assert_replies {
            {client tracking maybe}                     {-ERR syntax error}
            {client tracking on redirect 99999}         {-ERR The client ID you want redirect to does not exist}
            {client tracking on prefix a}               {-ERR PREFIX option requires BCAST mode to be enabled}
            {client tracking on optin optout}           {-ERR You can't specify both OPTIN mode and OPTOUT mode}
            {client tracking on bcast optin}            {-ERR OPTIN and OPTOUT are not compatible with BCAST}
            {client caching yes}                        {-ERR CLIENT CACHING can be called only when*}
            {client tracking on optin}                  OK
            {client caching no}                         {-ERR CLIENT CACHING NO is only valid*}
            {client tracking on bcast}                  {-ERR You can't switch BCAST mode on/off*}
            {client tracking on optout}                 {-ERR You can't switch OPTIN/OPTOUT mode*}
            {client tracking off}                       OK
        }
    }
}

start_server {tags {tracking repl}} {
    start_server {} {
        test "A replica whose data is replaced invalidates its clients' caches" {
            set client [redis_client]
            r set k old
            $client hello 3
            $client client tracking on
            assert_equal old [$client get k]
            r -1 set k new
            r replicaof [srv -1 host] [srv -1 port]
            wait_for_sync [srv 0 client]
            assert_equal {invalidate {}} [$client ping]
            r -1 set other 1
            $client close
        }
    }
}

# Each evicted key is invalidated for ten clients, and these messages take more memory than the key did.
start_server {tags {tracking torc cold:evicts}} {
    test "Invalidations for evicted keys cause no further evictions" {
        r config set maxmemory-policy allkeys-lru
        set clients {}
        for {set i 0} {$i < 10} {incr i} {
            lappend clients [redis_deferring_client]
            [lindex $clients end] hello 3
            [lindex $clients end] read
            [lindex $clients end] client tracking on
            [lindex $clients end] read
        }
        for {set i 0} {$i < 300} {incr i} {
            set key $i[string repeat x 1000]
            r set $key x
            foreach rd $clients {$rd get $key; $rd read}
        }
        r config set maxmemory [expr {[s used_memory] - 100000}]
        wait_for_condition 50 20 {[s evicted_keys] > 0} else { fail "nothing is evicted" }
        for {set i 0} {$i < 20} {incr i} {r ping; after 10}
        assert_range [r dbsize] 100 299
    }

    test "Invalidations for evicted keys do not count as freed memory" {
        r config set maxmemory 0 maxmemory-eviction-tenacity 100
        set before [r dbsize]
        wait_for_condition 40 250 {[s mem_not_counted_for_evict] == 0} else { fail "the news do not leave" }
        # A command above the limit frees the spare reply buffers, which would otherwise make the room.
        r config set maxmemory-policy noeviction maxmemory 1
        r config set maxmemory 0 maxmemory-policy allkeys-lru
        set limit [expr {[s used_memory] - 250000}]
        set rd [redis_deferring_client]
        $rd write "config set maxmemory $limit\r\ndbsize\r\n"
        $rd flush
        $rd read
        assert_lessthan [$rd read] [expr {$before - 10}]
        $rd close
        foreach rd $clients {$rd close}
    }
}

start_server {tags {tracking torc external:skip cold:measures} overrides {maxmemory-policy allkeys-lru maxmemory-eviction-tenacity 100}} {
    test "Long names of evicted keys do not cause more evictions" {
        set rd [redis_deferring_client]
        $rd client tracking on
        $rd read
        for {set i 0} {$i < 1000} {incr i} { r set $i[string repeat x 1000] v }
        r config set maxmemory [expr {[s used_memory] - 200000}]
        assert_range [r dbsize] 600 950
        $rd close
    }
}

start_server {tags {tracking torc}} {
    test "NOLOOP does not hide the change of another client in the same turn" {
        set rd [redis_deferring_client]
        foreach command {{hello 3} {client tracking on bcast noloop}} { $rd {*}$command; $rd read }
        $rd blpop list 0
        wait_for_blocked_client
        r rpush list a b
        assert_equal {list a} [$rd read]
        $rd ping
        assert_equal {invalidate list} [$rd read]
        $rd close
    }

    foreach {how script} {
        "its limit is lowered" {r config set tracking-table-max-keys 1}
        "all data is flushed" {r flushall}
        "the last client stops tracking" {r client tracking off}
    } {
        test "The tracking table's memory is freed when $how" {
            r config set tracking-table-max-keys 0
            r client tracking on
            r eval {return 1} 0
            set before [s used_memory]
            r eval {for i = 1, 50000 do redis.call('exists', i) end} 0
            assert_equal 50000 [s tracking_total_keys]
            eval $script
            wait_for_condition 500 10 {[s used_memory] < $before + 1000000} else { fail "it stays" }
        }
    }
}

start_server {tags {tracking}} {
    test "A rejected command consumes CLIENT CACHING NO" {
        r acl setuser default resetkeys ~key:*
        r client tracking on optout
        foreach command {get nosuch {get forbidden}} {
            r client caching no
            assert_equal 1 [catch {r {*}$command}]
            r get key:[incr keys_read]
            assert_equal $keys_read [s tracking_total_keys]
        }
    }
}
