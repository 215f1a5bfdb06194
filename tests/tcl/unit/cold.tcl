# With --cold, the other units prove something only if their commands meet values on disk.

start_server {tags {cold torc external:skip}} {
    proc assert_fetches {expected body} {
        set before [s disk_fetched_values]
        eval $body
        assert_equal $expected [expr {[s disk_fetched_values] - $before}]
    }

    # An empty file is truncated, and takes no values meanwhile. So one value stays in it.
    r set anchor 1
    wait_for_condition 500 10 { [s disk_keys] == 1 } else { fail "the value stays in memory" }

    test "Each command of a pipeline meets a cold value" {
        assert_fetches 200 {
            set rd [redis_deferring_client]
            r set count 1
            $rd write [string repeat [format_command incr count] 200]
            $rd flush
            for {set i 0} {$i < 200} {incr i} { assert_equal [expr {$i + 2}] [$rd read] }
            $rd close
        }
    }

    test "So do a transaction and a script" {
        r mset a 1 b 2
        assert_fetches 3 {
            r multi
            r incr a
            r incr b
            r exec
            r eval {return redis.call('incr', KEYS[1])} 1 a
        }
    }

    test "A script that is repeated for its undeclared keys is counted once" {
        r flushall
        r mset a 1 b text
        wait_for_condition 500 10 { [s disk_keys] == 2 } else { fail "the values stay in memory" }
        r config resetstat
        r eval {redis.pcall('lpop') redis.call('get', 'none') redis.call('get', 'a') redis.pcall('incr', 'b')} 0
        assert_equal {2 1 1 2} [lmap field {disk_fetched_values keyspace_hits keyspace_misses total_error_replies} { s $field }]
        assert_match "calls=2,*" [cmdrstat get r]
        assert_match "calls=1,*failed_calls=1*" [cmdrstat incr r]
        assert_match "*rejected_calls=1,*" [cmdrstat lpop r]
        assert_match "calls=1,*" [cmdrstat eval r]
        errorrstat ERR r
    } {count=2}
}
