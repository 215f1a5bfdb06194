# Promises: the reply to a write waits for replicas or for the disk, for all keys or for those that match a pattern.

set options [list tags {repl external:skip torc} overrides {save "" repl-diskless-sync-delay 0}]

start_server $options {
    start_server $options {
        set primary [srv -1 client]
        set replica [srv 0 client]
        $primary config set min-replicas-ack-timeout 300

        test "min-replicas-ack without a replica: the write is applied, but not confirmed" {
            $primary config set min-replicas-ack 1
            assert_error "UNCONFIRMED not enough replicas have acknowledged this in time*" {$primary set a 1}
            $primary config set min-replicas-ack 0
            assert_equal 1 [$primary get a]
        }

        test "With a replica the write is confirmed at once" {
            $replica replicaof 127.0.0.1 [srv -1 port]
            wait_for_sync $replica
            $primary config set min-replicas-ack 1
            for {set i 0} {$i < 50} {incr i} {
                assert_equal OK [$primary set a $i]
                assert_equal $i [$replica get a]
            }
        }

        test "A stalled replica delays only writes and the clients that read them" {
            set writer [redis_deferring_client -1]
            set reader [redis_deferring_client -1]
            $primary config set min-replicas-ack-timeout 60000
            $primary set other 1
            exec kill -STOP [srv 0 pid]
            $primary config resetstat
            $writer set held 1
            wait_for_condition 500 10 {[status $primary cmdstat_set] ne ""} else { fail "it is not written" }
            $reader get held
            assert_equal 1 [$primary get other]
            exec kill -CONT [srv 0 pid]
            assert_equal OK [$writer read]
            assert_equal 1 [$reader read]
            $writer close
            $reader close
            $primary config set min-replicas-ack 0 min-replicas-ack-timeout 300
        }

        test "Promises by key" {
            assert_replies {
                {config set promise "order:*"}               "-ERR *"
                {config set promise "order:* nonsense"}      "-ERR *"
                {config set promise "order:* replicas 9"}    "-ERR *"
                {config set promise "order:* replicas 2"}    OK
            } $primary
            assert_error "UNCONFIRMED*" {$primary set order:1 x}
            assert_equal OK [$primary set cart:1 x]
            assert_error "UNCONFIRMED*" {$primary mset cart:1 y order:2 y}
            assert_error "UNCONFIRMED*" {$primary flushall}
            $primary config set promise "order:* replicas 1"
            assert_equal OK [$primary set order:1 x]
            assert_equal x [$replica get order:1]
            assert_equal {promise {order:* replicas 1}} [$primary config get promise]
            $primary config set promise ""
        }
    }
}
