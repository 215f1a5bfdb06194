# The keys of whole slots: CLUSTERSCAN, CLUSTER FLUSHSLOT and TRIMSLOTS. The tag b is in slot 3300, and a in 15495.

proc own_slots {mine others} {
    set epoch [expr {[info_field [r cluster info] cluster_current_epoch] + 1}]
    r cluster setmap "epoch $epoch\nshard mine 127.0.0.1:[srv port] $mine\nshard other 127.0.0.1:1 $others\n"
}

proc clusterscan_all {args} {
    set cursor 0
    set all {}
    while 1 {
        lassign [r clusterscan $cursor {*}$args] cursor keys
        lappend all {*}$keys
        if {$cursor eq "0"} { return [lsort -unique $all] }
    }
}

proc fill_tags {count} {
    foreach tag {a b c} {
        r eval {for i = 1, tonumber(ARGV[1]) do redis.call('set', KEYS[1] .. i, i, 'ex', 10000) end} 1 "{$tag}" $count
    }
}

start_server {overrides {cluster-enabled yes save "" repl-diskless-sync-delay 0} tags {cluster torc external:skip}} {
    own_slots 0-16383 ""
    r select 0

    test "A flush frees the tables of all slots, and INFO follows at once" {
        set empty [s used_memory_overhead]
        r debug populate 30000
        r debug populate 120000 "{b}" ;# more than one job of a helper frees
        set full [s used_memory_overhead]
        assert_morethan $full [expr {$empty + 1000000}]
        assert_range [s keyspace_chain_max] 1 8
        r flushall async
        assert_lessthan [s used_memory_overhead] [expr {$full - 1000000}]
        wait_for_condition 3000 10 {[s lazyfree_pending_objects] == 0} else { fail "keys are left to free" }
        s lazyfreed_objects
    } {150000}

    test "CLUSTERSCAN finds all keys, or those of a slot, pattern or type" {
        fill_tags 200
        r sadd set x
        assert_equal [lsort [r keys *]] [clusterscan_all count 7]
        assert_equal [lsort [r keys "{b}*"]] [clusterscan_all slot 3300]
        assert_equal [lsort [r keys "{a}1*"]] [clusterscan_all match "{a}1*"]
        assert_equal [lsort [r keys "*7"]] [clusterscan_all match "*7"]
        assert_equal set [clusterscan_all type set]
        assert_equal 15495 [r cluster keyslot [lindex [r clusterscan 0 match "{a}*"] 0]]
        assert_equal {0 {}} [r clusterscan 0 slot 1 match "{a}*"]
    }

    test "A cursor of another server starts its slot again" {
        assert_equal 200 [llength [lindex [r clusterscan "other-{a}-5" count 1000 slot 15495] 1]]
    }

    test "CLUSTERSCAN's errors" {
        foreach cursor {5 "0-{a}" "0-{a}-" "0-{a}-x" "{a}-0" "0-{}-0"} {
            assert_error {ERR Invalid cursor} { r clusterscan $cursor }
        }
        assert_error {ERR Cursor slot mismatch*} { r clusterscan "0-{a}-0" slot 1 }
        assert_error {ERR SLOT option can only*} { r clusterscan 0 slot 1 slot 2 }
        assert_error {ERR Invalid or out of range slot} { r clusterscan 0 slot 16384 }
        assert_error {ERR syntax error} { r clusterscan 0 slot }
    }

    test "CLUSTERSCAN stops before the slots of another server, and its cursor leads there" {
        own_slots 0-4000,15000-16383 4001-14999
        lassign [r clusterscan [lindex [r clusterscan 0] 0] count 10000] cursor keys
        assert_equal [lsort [r keys "{b}*"]] [lsort [lsearch -all -inline -not $keys set]]
        assert_error {MOVED 4001 127.0.0.1:1} { r clusterscan $cursor }
    }

    test "TRIMSLOTS deletes only slots of others, and is propagated" {
        assert_replies {
            {trimslots ranges 1 4000 9000}  {-ERR the slot 4000 is served by this node}
            {trimslots ranges 2 0 1}        {-ERR invalid number of ranges}
            {trimslots ranges 1 2 1}        {-ERR start slot number 2 is greater than end slot number 1}
            {trimslots ranges 2 0 5 3 7}    {-ERR Slot 3 specified multiple times}
        }
        assert_equal 200 [r cluster countkeysinslot 7365]
        set shown [r dbsize]
        set stream [attach_to_replication_stream]
        r trimslots ranges 1 4001 14999
        assert_replication_stream $stream {{select *} {trimslots ranges 1 4001 14999}}
        close_replication_stream $stream
        own_slots 0-16383 ""
        assert_equal $shown [r dbsize]
        assert_equal {} [r keys "{c}*"]
    }

    test "FLUSHSLOT empties a slot in all databases, fails WATCH, and is propagated as UNLINK" {
        r flushall
        r set a 1 ex 1000
        r set b 1 ex 1000
        r select 1
        r set "{a}1" 1
        r select 0
        r watch a
        set stream [attach_to_replication_stream]
        assert_error {ERR syntax error} { r cluster flushslot 15495 x }
        r cluster flushslot 15495 async
        assert_replication_stream $stream {{select 0} {unlink a} {select 1} {unlink *a*1*}}
        close_replication_stream $stream
        r multi
        r get a
        assert_equal {} [r exec]
        assert_match {keys=1,expires=1,*} [s db0]
        assert_equal {} [s db1]
    }

    test "A snapshot keeps slots that are flushed behind it, under it and ahead of it" {
        foreach saved {1 250} {
            r flushall
            fill_tags 200
            r eval {for i = 1, 2000 do redis.call('hset', KEYS[1], i, i) end} 1 "{a}large"
            set digest [debug_digest]
            r config set rdb-key-save-delay 3000
            r bgsave
            wait_for_condition 2000 5 { [s current_save_keys_processed] >= $saved || ![s rdb_bgsave_in_progress] } else {
                fail "the snapshot does not advance"
            }
            r hset "{a}large" 1 changed
            foreach slot {3300 7365 15495} { r cluster flushslot $slot }
            fill_tags 20
            r cluster flushslot 7365
            assert_equal 40 [r dbsize]
            r config set rdb-key-save-delay 0
            waitForBgsave r
            r debug reload nosave
            assert_equal $digest [debug_digest]
        }
    }

    test "SHUTDOWN SAFE is refused by the primary of slots" {
        assert_error {ERR Errors trying to SHUTDOWN*} { r shutdown safe }
        r config set shutdown-on-sigterm "safe failover"
        exec kill -TERM [srv pid]
        wait_for_log_messages 0 {"*SIGTERM received but errors*"} 0 500 10
        assert_equal OK [r set a 1]
        own_slots "" 0-16383
        assert_error "I/O error*" { r shutdown safe now }
    }
}
