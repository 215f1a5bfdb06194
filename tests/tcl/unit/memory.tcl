# MEMORY: what is used for what, and which keys stand out.

proc stat {name} { dict get [r memory stats] $name }
proc names_of {found} {
    set names {}
    foreach key $found { lappend names [dict get $key key] }
    return $names
}

start_server {tags {memory}} {
    test "Fields of STATS" {
        r flushall
        r set a b
        set missing {}
        set stats [r memory stats]
        foreach field {peak.allocated total.allocated startup.allocated replication.backlog clients.slaves clients.normal
            cluster.links aof.buffer lua.caches functions.caches db.9 overhead.total keys.count keys.bytes-per-key
            dataset.bytes dataset.percentage peak.percentage allocator.allocated allocator.active allocator.resident
            allocator-fragmentation.ratio allocator-fragmentation.bytes allocator-rss.ratio allocator-rss.bytes
            rss-overhead.ratio rss-overhead.bytes fragmentation fragmentation.bytes} {
            if {![dict exists $stats $field]} { lappend missing $field }
        }
        assert_equal {} $missing
        dict keys [dict get $stats db.9]
    } {overhead.hashtable.main overhead.hashtable.expires overhead.hashtable.slot-to-keys}

    test "INFO and STATS count shared field names" {
        r flushall sync
        for {set i 0} {$i < 30} {incr i} { r hset user:$i name n city c }
        assert_equal 1 [s hash_templates]
        assert_range [s hash_template_keys] 15 30
        assert_morethan [stat hash.templates] 0
        assert_equal [s used_memory_hash_templates] [stat hash.templates]
        for {set i 0} {$i < 30} {incr i} { r del user:$i }
        list [s hash_templates] [s hash_template_keys]
    } {0 0} {cold:measures}

    test "Hashes keep sharing their names after deletions, and so does a replica" {
        r flushall sync
        r eval {
            for i = 1, 200 do
                redis.call('HSET', i, 'a', 1, 'b', 1, 'c', 1, 'd', 1, 'e', 1, 'f', 1, 'g', 1, 'h', 1)
                for k = 0, 7 do
                    if bit.band(i, 2 ^ k) > 0 then redis.call('HDEL', i, string.char(97 + k)) end
                end
                redis.call('HSET', i, 'seen', 1)
            end
        } 0
        set shared [s hash_template_keys]
        assert_morethan $shared 170
        start_server {} {
            r replicaof 127.0.0.1 [srv -1 port]
            wait_for_sync [srv 0 client]
            assert_morethan_equal [s hash_template_keys] $shared
            assert_equal [r -1 debug digest] [r debug digest]
        }
    } {} {torc external:skip cold:measures}

    test "Numbers of STATS agree with each other and with INFO" {
        r flushall
        r debug populate 1000 key 100
        r set volatile x ex 1000
        assert_equal 1001 [stat keys.count]
        set stats [r memory stats]
        assert_equal [dict get $stats total.allocated] [expr {[dict get $stats overhead.total] + [dict get $stats dataset.bytes]}]
        assert_morethan_equal [dict get $stats peak.allocated] [dict get $stats total.allocated]
        assert_range [dict get $stats keys.bytes-per-key] 100 2000
        assert_morethan [dict get $stats db.9 overhead.hashtable.main] 0
        assert_morethan [dict get $stats db.9 overhead.hashtable.expires] 0
        assert_range [s used_memory] [expr {[stat total.allocated] - 100000}] [expr {[stat total.allocated] + 100000}]
        assert_equal [s used_memory_startup] [stat startup.allocated]
        r flushall
        assert_equal 0 [stat keys.count]
        dict exists [r memory stats] db.9
    } {0} {needs:debug cold:measures}

    test "The allocator's figures follow a large change at once" {
        r flushall sync
        r multi
        r memory stats
        r setrange large 4000000 x
        r memory stats
        lassign [r exec] before - after
        r del large
        if {[string match jemalloc* [s mem_allocator]]} {
            assert_morethan [dict get $after allocator.allocated] [expr {[dict get $before allocator.allocated] + 2000000}]
        }
    }

    test "What clients take is overhead" {
        set rd [redis_deferring_client]
        set before [stat clients.normal]
        $rd write "*2\r\n\$4000000\r\n[string repeat v 4000000]"
        $rd flush
        wait_for_condition 500 10 { [stat clients.normal] >= $before + 4000000 } else { fail "clients take [stat clients.normal]" }
        assert_morethan [stat overhead.total] 4000000
        $rd close
        wait_for_condition 500 10 { [stat clients.normal] < $before + 100000 } else { fail "clients take [stat clients.normal]" }
    }

    test "Texts" {
        assert {[string length [r memory doctor]] > 0}
        if {[string match jemalloc* [s mem_allocator]]} { assert_match "*jemalloc*" [r memory malloc-stats] }
        assert_equal OK [r memory purge]
        assert_match "*MEMORY <subcommand>*" [r memory help]
    }

    test "USAGE of every type, exact and sampled" {
        r flushall
        r set string [string repeat x 1000]
        r set number 12345
        for {set i 0} {$i < 1000} {incr i} {
            r sadd set member:$i
            r hset hash field:$i value:$i
            r zadd zset $i member:$i
        }
        foreach key {string set hash zset} {
            set exact [r memory usage $key samples 0]
            assert_morethan $exact 1000 $key
            assert_range [r memory usage $key] [expr {$exact / 2}] [expr {$exact * 2}]
        }
        assert_lessthan [r memory usage number] 200
        assert_replies {
            {memory usage nothing} {}
            {memory usage} {-ERR wrong number of arguments for 'memory|usage' command}
            {memory usage string samples -1} {-ERR syntax error}
            {memory usage string samples} {-ERR syntax error}
            {memory usage string foo 1} {-ERR syntax error}
            {memory usage string samples x} {-ERR value is not an integer or out of range}
        }
    }

    test "BIGKEYS names the largest keys" {
        r flushall
        r debug populate 5000 small 20
        for {set i 1} {$i <= 100} {incr i} { r setrange big:$i [expr {$i * 2000}] x }
        # sizes come in classes: the largest may be any of those that share one
        foreach name [names_of [r memory bigkeys count 3]] { assert_morethan [string range $name 4 end] 80 }
        foreach key [r memory bigkeys count 1000] {
            assert_equal 9 [dict get $key db]
            assert_equal string [dict get $key type]
            set usage [r memory usage [dict get $key key]]
            assert_range [dict get $key bytes] [expr {$usage - 200}] [expr {$usage + 200}]
        }
        assert_equal 10 [llength [r memory bigkeys]]
        assert_replies {
            {memory bigkeys count 0} {-ERR COUNT should be greater than 0}
            {memory bigkeys count x} {-ERR COUNT should be greater than 0}
            {memory bigkeys count} {-ERR syntax error}
            {memory bigkeys type nosuch} {-ERR unknown type name 'nosuch'}
            {memory hotkeys type string} {-ERR syntax error}
        }
    } {} {torc needs:debug cold:measures}

    test "BIGKEYS follows growth, shrinking, new names, other types, databases" {
        r flushall
        r setrange a 100000 x
        r setrange b 200000 x
        for {set i 0} {$i < 20000} {incr i 100} {
            set words {}
            for {set j 0} {$j < 100} {incr j} { lappend words member:[expr {$i + $j}] }
            r sadd set {*}$words
        }
        assert_equal {set b a} [names_of [r memory bigkeys]]
        assert_equal {b a} [names_of [r memory bigkeys type string]]
        assert_equal {set} [names_of [r memory bigkeys type SET]]
        assert_range [dict get [lindex [r memory bigkeys] 0] bytes] [expr {[r memory usage set] * 8 / 10}] [expr {[r memory usage set] * 12 / 10}]
        r rename b c
        assert_equal {set c a} [names_of [r memory bigkeys]]
        r set c small
        assert_equal {set a} [names_of [r memory bigkeys]]
        r copy a copied
        r pexpire copied 1
        wait_for_condition 100 10 { [names_of [r memory bigkeys type string]] eq {a} } else { fail "[r memory bigkeys]" }
        r select 5
        r setrange elsewhere 5000000 x
        r select 9
        assert_equal {elsewhere set a} [names_of [r memory bigkeys]]
        r swapdb 5 9
        assert_equal 9 [dict get [lindex [r memory bigkeys] 0] db]
        r flushdb
        assert_equal {set a} [names_of [r memory bigkeys]]
        r flushall
        r memory bigkeys
    } {} {torc cold:measures}

    test "HOTKEYS names what is used most, and nothing where all are used alike" {
        r config resetstat
        r debug populate 20000 key 10
        set rd [redis_deferring_client]
        for {set i 0} {$i < 20000} {incr i} { $rd get key:$i }
        for {set i 0} {$i < 20000} {incr i} { $rd read }
        set chance [r memory hotkeys count 100]
        foreach key $chance { assert_lessthan [dict get $key hits] 2000 }
        for {set i 0} {$i < 20000} {incr i} { $rd get hot; $rd get key:$i }
        for {set i 0} {$i < 5000} {incr i} { $rd incr warm }
        for {set i 0} {$i < 45000} {incr i} { $rd read }
        $rd close
        set found [r memory hotkeys count 2]
        assert_equal {hot warm} [names_of $found]
        assert_range [dict get [lindex $found 0] hits] 14000 26000
        assert_range [dict get [lindex $found 1] hits] 2500 9000
        assert_equal {none string} [list [dict get [lindex $found 0] type] [dict get [lindex $found 1] type]]
        r config resetstat
        r memory hotkeys
    } {} {torc needs:debug}
}

tags {memory external:skip torc} {
    foreach option {retain:false narenas:1 thp:never dirty_decay_ms:0,muzzy_decay_ms:0} {
        test "The allocator's options are the operator's: MALLOC_CONF=$option" {
            set port [port::take]
            set folder [tmpdir malloc]
            set pid [process::start [list env MALLOC_CONF=$option $::server_binary --port $port --save "" --bind 127.0.0.1 \
                --enable-debug-command yes] $folder $folder/out $folder/err]
            wait_for_condition 300 10 { ![catch { redis 127.0.0.1 $port } c] } else { fail "it did not start" }
            $c debug populate 100000 key 100
            assert_equal 100000 [$c dbsize]
            assert_equal OK [$c flushall]
            set jemalloc [string match jemalloc* [status $c mem_allocator]] ;# a sanitized build has its own
            $c close
            set told [string match "*(MALLOC_CONF)*" [server::read_whole $folder/out]]
            assert_equal [expr {$jemalloc && [string match retain* $option]}] $told
            process::end $pid
        } {1}
    }
}

start_server {overrides {latency-tracking no slowlog-log-slower-than -1} tags {memory torc external:skip}} {
    test "Spare reply buffers go before any key does" {
        r set k [string repeat x 10000]
        r config set maxmemory-policy allkeys-random maxmemory [expr {[s used_memory] + 10000}]
        r mget k k k
        r set other 1
        r config set maxmemory 0
        s evicted_keys
    } {0}

    test "An idle server gives its spare reply buffers back" {
        r set k [string repeat x 10000]
        set before [s used_memory]
        r mget {*}[lrepeat 100 k]
        wait_for_condition 40 250 {[s used_memory] < $before + 500000} else { fail "they stay" }
    }
}
