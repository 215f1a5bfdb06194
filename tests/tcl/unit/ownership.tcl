# Data files belong to one server at a time, however that server ends. Servers may share a folder if their file names differ.

# Returns the log of a server that must fail to start on this folder.
proc refused_start {folder args} {
    set words [list $::server_binary --port [port::take] --bind 127.0.0.1 --dir $folder {*}$args]
    set pid [process::start $words $folder $folder/out $folder/err]
    process::wait_gone $pid 10000
    process::forget $pid
    set log [server::read_whole $folder/out]
    assert_no_match "*Ready to accept*" $log
    return $log
}

proc locks_in {folder} { lsort [glob -nocomplain -types hidden -tails -directory $folder .*.lock] }

tags {external:skip torc} {
    test "A second server on the same files fails, and names the first" {
        set folder [tmpdir ownership]
        start_server [list overrides [list dir $folder save "100000 1" appendonly yes]] {
            set first "*belongs to another server (pid [srv pid] on host *, port [srv port])*"
            assert_match $first [refused_start $folder --save "100000 1" --appendonly yes --appendfilename other.aof]
            assert_match $first [refused_start $folder --save "100000 1" --bind 127.0.0.2 --port [srv port]]
            assert_match $first [refused_start $folder --save "" --appendonly yes]
            # with files of its own it may share the folder
            start_server [list overrides [list dir $folder save "100000 1" dbfilename other.rdb \
                    appendonly yes appendfilename other.aof]] {
                r set a b
                assert_equal OK [r save]
            }
            r set c d
        }
        assert_equal {{} {}} [list [locks_in $folder] [locks_in $folder/appendonlydir]]
    } {} {}

    test "A second server without an append-only file saves to its own snapshot, until it starts alone" {
        set folder [tmpdir ownership]
        start_server [list overrides [list dir $folder save "100000 1"]] {
            r set owner first
            r save
            server_may_die
            set snapshot [server::read_whole $folder/dump.rdb]
            start_server [list overrides [list dir $folder save "100000 1"]] {
                set own second-[srv port]-dump.rdb
                verify_log_message 0 "*saves to */$own, because*belongs to another server (pid [srv -1 pid] *" 0
                assert_equal [list first [list dbfilename $own]] [list [r get owner] [r config get dbfilename]]
                r flushall
                r save
                r replicaof [srv -1 host] [srv -1 port]
                wait_for_sync r
                r replicaof no one
                foreach owner {"beside the first" alone} {
                    r set owner $owner
                    restart_server 0 true false
                    wait_done_loading r
                    assert_equal $owner [r get owner]
                    catch {r -1 shutdown nosave}
                    process::wait_gone [srv -1 pid] 10000
                }
            }
            assert_equal $snapshot [server::read_whole [glob $folder/dump.rdb.old-*]]
            assert_equal dump.rdb [glob -tails -directory $folder *.rdb]
        }
    } {} {}

    test "A snapshot that a second server has left behind does not replace a newer one" {
        set folder [tmpdir ownership]
        start_server [list overrides [list dir $folder save "100000 1"]] {
            set own $folder/second-[srv port]-dump.rdb
            r set age old
            r save
            file rename $folder/dump.rdb $own
            file mtime $own [expr {[clock seconds] - 60}]
            r set age new
            restart_server 0 true false
            wait_done_loading r
            assert_equal {new {dbfilename dump.rdb} 1} [list [r get age] [r config get dbfilename] [llength [glob $own.old-*]]]
        }
    } {} {}

    test "The lock files of a killed server do not block the next" {
        set folder [tmpdir ownership]
        start_server [list overrides [list dir $folder save "100000 1" appendonly yes appendfsync always]] {
            r set a b
            assert_equal .dump.rdb.lock [locks_in $folder]
            server_may_die
            exec kill -9 [srv pid]
            wait_for_condition 500 10 { ![process::alive [srv pid]] } else { fail "it still lives" }
            restart_server 0 true false
            wait_done_loading r
            assert_equal b [r get a]
        }
    } {} {}

    test "Without save points, the files are locked when they are written" {
        set folder [tmpdir ownership]
        start_server [list overrides [list dir $folder save "100000 1" appendonly yes]] {
            set first "belongs to another server (pid [srv pid] on host *, port [srv port])"
            start_server [list overrides [list dir $folder save ""]] {
                r set a b
                assert_error ERR {r save}
                wait_for_log_messages 0 [list "*Error saving DB on disk: *dump.rdb $first*"] 0 100 10
                assert_error "ERR *$first" {r bgrewriteaof}
                assert_error "ERR CONFIG SET failed*$first" {r config set appendonly yes}
                assert_error "ERR CONFIG SET failed*$first" {r config set save "100 1"}
                assert_equal {save {}} [r config get save]
                assert_equal OK [r config set save "100 1" dbfilename other.rdb]
                assert_error "ERR CONFIG SET failed*$first" {r config set dbfilename dump.rdb}
                assert_equal OK [r save]
                assert_equal {.dump.rdb.lock .other.rdb.lock} [locks_in $folder]
                set elsewhere [tmpdir ownership]
                r config set dir $elsewhere
                assert_equal {.dump.rdb.lock .other.rdb.lock} [concat [locks_in $folder] [locks_in $elsewhere]]
                r config set dir $folder save ""
                assert_equal {.dump.rdb.lock {}} [list [locks_in $folder] [locks_in $elsewhere]]
            }
            assert_equal OK [r save]
        }
    } {} {}

    test "A running snapshot keeps its lock when the configured name changes" {
        set folder [tmpdir ownership]
        start_server [list overrides [list dir $folder save "100000 1"]] {
            populate 10
            r config set rdb-key-save-delay 100000000
            r bgsave
            r config set dbfilename other.rdb
            assert_match "*belongs to another server*" [refused_start $folder --save "100000 1" --appendonly yes]
            r config set dbfilename dump.rdb
            r config set dbfilename other.rdb
            assert_equal {.dump.rdb.lock .other.rdb.lock} [locks_in $folder]
            r config set rdb-key-save-delay 0
            waitForBgsave r
            assert_equal {ok .other.rdb.lock} [list [s rdb_last_bgsave_status] [locks_in $folder]]
            assert_equal 1 [file exists $folder/dump.rdb]
            # a snapshot that started without save points takes its own lock
            r config set save "" rdb-key-save-delay 100000000
            r bgsave
            wait_for_condition 100 10 { [s current_save_keys_processed] > 0 } else { fail "no key was saved" }
            r config set save "100000 1"
            r config set rdb-key-save-delay 0
            waitForBgsave r
            assert_equal {ok .other.rdb.lock} [list [s rdb_last_bgsave_status] [locks_in $folder]]
        }
    } {} {}
}
