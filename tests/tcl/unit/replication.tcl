# Two servers of the same kind: roles, read-only replicas, the stream, WAIT and FAILOVER. Replication between Torc and Redis
# is tested in tests/interop/exchange/test_replication.py.

set options [list tags {repl external:skip} overrides {save "" repl-diskless-sync-delay 0 enable-debug-command yes}]

start_server $options {
    start_server $options {
        set primary [srv -1 client]
        set replica [srv 0 client]
        set port [srv -1 port]

        test "ROLE and INFO of a primary alone" {
            assert_equal {master 0 {}} [$primary role]
            assert_equal {master 0 no-failover} [list [status $primary role] [status $primary connected_slaves] \
                [status $primary master_failover_state]]
        }

        test "REPLICAOF: its arguments" {
            assert_replies {
                {replicaof 127.0.0.1}        "-ERR wrong number of arguments for 'replicaof' command"
                {replicaof 127.0.0.1 x}      "-ERR Invalid master port"
                {replicaof 127.0.0.1 70000}  "-ERR Invalid master port"
                {replicaof no one}           OK
                {replconf nonsense 1}        "-ERR Unrecognized REPLCONF option: nonsense"
                {failover abort}             "-ERR No failover in progress."
                {failover}                   "-ERR FAILOVER requires connected replicas."
            }
        }

        test "A replica does a full sync, then follows the stream" {
            $primary set before 1
            $primary rpush list a b c
            $replica set "of the replica" gone
            $replica replicaof 127.0.0.1 $port
            wait_for_sync $replica
            $primary set after 2
            $primary select 5
            $primary set elsewhere 3
            $primary select 9
            wait_for_ofs_sync $primary $replica
            assert_equal [debug_digest -1] [debug_digest 0]
            assert_equal {1 2 0} [list [$replica get before] [$replica get after] [$replica exists "of the replica"]]
            assert_equal [list slave 127.0.0.1 $port connected] [lrange [$replica role] 0 3]
            assert_equal 1 [status $primary connected_slaves]
        }

        test "A replica rejects writes and keeps none of its own" {
            assert_error "READONLY You can't write against a read only replica." {$replica set a b}
            assert_error "READONLY*" {$replica flushall}
            $replica config set replica-read-only no
            assert_equal OK [$replica set own 1]
            $replica config set replica-read-only yes
            assert_equal 1 [$replica get own]
            assert_equal "" [$primary get own]
        }

        test "The stream queued for a stalled replica has little memory overhead" {
            pause_process [srv 0 pid]
            $primary set large [string repeat x 20000000] ;# more than sockets hold
            set before [status $primary used_memory]
            for {set i 0} {$i < 20000} {incr i} { $primary incr count }
            set grown [expr {[status $primary used_memory] - $before}]
            resume_process [srv 0 pid]
            $primary del large
            wait_for_ofs_sync $primary $replica
            assert_lessthan $grown 4000000
        } {*} {cold:measures}

        test "The overhead stays small when several turns are sent together" {
            pause_process [srv 0 pid]
            $primary set large [string repeat x 20000000]
            set writer [redis_deferring_client -1]
            for {set i 0} {$i < 50000} {incr i} { $writer incr count }
            for {set i 0} {$i < 50000} {incr i} { $writer read }
            $writer close
            regexp {oll=(\d+)} [$primary client list type replica] - pieces
            resume_process [srv 0 pid]
            $primary del large
            wait_for_ofs_sync $primary $replica
            assert_lessthan $pieces 1000
        } {*} {cold:measures}

        test "Transactions arrive whole" {
            $primary multi
            $primary set t1 x
            $primary incr t2
            $primary exec
            wait_for_ofs_sync $primary $replica
            assert_equal {x 1} [$replica mget t1 t2]
        }

        test "Only the primary expires" {
            $primary set short 1 px 100
            wait_for_ofs_sync $primary $replica
            wait_for_condition 100 20 {[$primary exists short] == 0} else { fail "it does not expire" }
            wait_for_ofs_sync $primary $replica
            assert_equal 0 [$replica exists short]
            assert_equal [$primary dbsize] [expr {[$replica dbsize] - 1}]
        }

        test "WAIT counts the replicas that have the write" {
            $primary set w 1
            assert_equal 1 [$primary wait 1 5000]
            assert_equal 1 [$primary wait 5 50]
            assert_error "ERR WAIT cannot be used with replica instances*" {$replica wait 0 0}
        }

        test "A broken link needs only a partial resync" {
            set full [status $primary sync_full]
            $replica client kill type master
            $primary set missed 1
            wait_for_sync $replica
            wait_for_ofs_sync $primary $replica
            assert_equal 1 [$replica get missed]
            assert_equal $full [status $primary sync_full]
            assert_morethan [status $primary sync_partial_ok] 0
        }

        test "min-replicas-to-write rejects writes without enough replicas" {
            $primary config set min-replicas-to-write 2
            assert_error "NOREPLICAS Not enough good replicas to write." {$primary set a b}
            $primary config set min-replicas-to-write 0
            assert_equal OK [$primary set a b]
        }

        test "FAILOVER exchanges the roles" {
            assert_error "ERR FAILOVER target HOST and PORT is not a replica." {$primary failover to 127.0.0.1 1}
            assert_equal OK [$primary failover to 127.0.0.1 [srv 0 port] timeout 10000]
            wait_for_condition 500 20 {
                [status $replica role] eq "master" && [status $primary master_link_status] eq "up"
            } else { fail "the roles are as they were" }
            $replica set led 1
            wait_for_ofs_sync $replica $primary
            assert_equal 1 [$primary get led]
            assert_equal 0 [status $replica sync_full] ;# no full sync was needed
        }
    }
}

start_server {tags {pubsub repl}} {
    start_server {} {
        test "Subscribers of a replica hear what is published at its primary" {
            r replicaof [srv -1 host] [srv -1 port]
            wait_for_sync [srv 0 client]
            set client [redis_deferring_client]
            $client subscribe news
            $client read
            r -1 publish news one
            r -1 multi
            r -1 publish news two
            r -1 exec
            assert_equal {message news one} [$client read]
            assert_equal {message news two} [$client read]
            $client close
        }

        test "A paused replica applies no writes until the pause ends" {
            r client pause 100000 write
            r -1 set k v
            wait_for_condition 50 100 {[s slave_read_repl_offset] == [s -1 master_repl_offset]} else { fail "it does not listen" }
            assert_equal {} [r get k]
            r client unpause
            wait_for_condition 50 100 {[r get k] eq {v}} else { fail "it does not go on" }
        }
    }
}

start_server {overrides {repl-backlog-size 16384 repl-diskless-sync-delay 0} tags {repl torc}} {
    test "The stream queued for a replica causes no eviction, even in the turn that wrote it" {
        set stream [attach_to_replication_stream]
        set script {for i = 1, 3000 do redis.call('set', 'k', ARGV[1]) end}
        r eval $script 0 x
        r config set maxmemory-policy allkeys-random maxmemory [expr {[s used_memory] + 1000000}]
        set rd [redis_deferring_client]
        $rd write "eval \"$script\" 0 [string repeat x 1000]\r\nset other 1\r\n"
        $rd flush
        $rd read
        assert_equal OK [$rd read]
        $rd close
        close_replication_stream $stream
        s evicted_keys
    } {0}
}

start_server [list tags {repl torc external:skip} overrides {save "" repl-diskless-sync-delay 0}] {
    start_server {overrides {save ""}} {
        test "The stream queued during a stalled full sync has little memory overhead" {
            set primary [srv -1 client]
            $primary debug populate 1000
            $primary config set rdb-key-save-delay 1000000
            r replicaof 127.0.0.1 [srv -1 port]
            wait_for_condition 100 50 {[s master_sync_in_progress]} else { fail "no copy begins" }
            pause_process [srv 0 pid]
            $primary set large [string repeat x 20000000] ;# more than sockets hold
            set before [status $primary used_memory]
            for {set i 0} {$i < 20000} {incr i} { $primary incr count }
            set grown [expr {[status $primary used_memory] - $before}]
            resume_process [srv 0 pid]
            $primary config set rdb-key-save-delay 0
            wait_for_ofs_sync $primary [srv 0 client]
            assert_equal {20000 1} [list [r get count] [status $primary sync_full]]
            assert_lessthan $grown 4000000
        } {*} {cold:measures}
    }
}

start_server [list tags {repl torc external:skip} overrides {save "" repl-diskless-sync-delay 0}] {
    start_server {overrides {save "" key-load-delay 250000}} {
        test "A replica sleeps during key-load-delay" {
            r -1 debug populate 4
            set before [expr {[s used_cpu_user] + [s used_cpu_sys]}]
            r replicaof 127.0.0.1 [srv -1 port]
            wait_for_sync [srv 0 client]
            assert_lessthan [expr {[s used_cpu_user] + [s used_cpu_sys] - $before}] 0.2
            r dbsize
        } {4} {timing}
    }
}
