start_server {tags {"verify repl external:skip"}} {
    set replica [srv 0 client]
    start_server {} {
        proc finished_run {server run} {
            wait_for_condition 500 20 {
                [string match "*state:done*" [$server verify status $run]]
            } else {
                fail "the run has not finished"
            }
            $server verify status $run
        }

        test "VERIFY BEGIN needs replicas, and VERIFY RESYNC a primary" {
            assert_error "ERR This server has no replicas" {r verify begin}
            assert_error "ERR This server is no replica" {r verify resync}
            assert_match "*BEGIN*REPAIR*" [r verify help]
        }

        r config set repl-diskless-sync-delay 0
        r set key value
        $replica replicaof [srv 0 host] [srv 0 port]
        wait_for_sync $replica

        test "A primary and its replica hash the same offset" {
            set run [r verify begin [binary format s 5]]
            r set later value
            assert_equal [finished_run [srv 0 client] $run] [finished_run $replica $run]
            assert_equal 1024 [string length [r verify leaves $run 127]]
            assert_equal "" [r verify keys $run 5]
        }

        test "VERIFY DAMAGED lists nothing while all values can be read" {
            assert_equal {{} {}} [list [r verify damaged] [$replica verify damaged 10]]
            assert_error "ERR*" {r verify damaged 0}
            assert_error "ERR syntax*" {r verify damaged 1 2}
        }

        test "VERIFY refuses wrong arguments" {
            assert_error "ERR syntax*" {r verify begin x}
            assert_error "ERR syntax*" {r verify begin [binary format s 16384]}
            assert_error "ERR*" {r verify leaves $run 128}
            assert_error "ERR*did not name*" {r verify keys $run 6}
            assert_error "TRYAGAIN*" {r verify leaves other 0}
            assert_error "ERR This server is a replica*" {$replica verify repair 0 key}
            assert_error "ERR The result*" {r verify record good 0 0}
        }

        test "A failed verification does not hide a known difference" {
            $replica verify record differs 3 0
            $replica verify record failed 0 0
            assert_match "*verify_status:differs*verify_differing_keys:3*" [$replica info replication]
        }

        test "VERIFY REPAIR declines a large value, and VERIFY RESYNC replaces the data" {
            r setrange large 2000000 x
            assert_equal {1 0} [list [r verify repair 9 key] [r verify repair 9 large]]
            $replica verify resync
            wait_for_sync $replica
            assert_equal 2 [s sync_full]
            assert_no_match "*verify_status*" [$replica info replication]
        }
    }
}
