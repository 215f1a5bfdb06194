# The append-only file moves with dir. A restart with either the old or the new dir finds all acknowledged writes.

proc moving_server {folder args} {
    list overrides [list dir $folder appendonly yes appendfsync always save "" auto-aof-rewrite-percentage 0 {*}$args]
}
proc keys_now {} { wait_done_loading r; lsort [r keys *] }
proc kill_it {} {
    server_may_die
    exec kill -9 [srv pid]
    wait_for_condition 500 10 { ![process::alive [srv pid]] } else { fail "it still lives" }
}
proc rewrite {} { r bgrewriteaof; waitForBgrewriteaof r }
proc files_in {folder} { lsort [glob -nocomplain -tails -types f -directory $folder/appendonlydir appendonly.aof.*.*] }

tags {aof external:skip torc} {
    test "A start finds the file in the new folder and in the old one, before and after a rewrite" {
        foreach rewrites {0 1 2} {
            foreach next {old new} {
                set old [tmpdir moves]
                set new [tmpdir moves]
                start_server [moving_server $old] {
                    r set a 1
                    r config set dir $new
                    r set b 1
                    for {set i 0} {$i < $rewrites} {incr i} { rewrite }
                    r set c 1
                    if {$rewrites} { assert_equal {{} 2} [list [files_in $old] [llength [files_in $new]]] }
                    kill_it
                }
                for {set i 0} {$i < 2} {incr i} {
                    start_server [moving_server [set $next]] {
                        assert_equal {a b c d} [lrange [concat [keys_now] d] 0 3]
                        r set d 1
                        if {$i} { rewrite }
                        kill_it
                    }
                }
                assert_equal 2 [llength [files_in [set $next]]]
                set next [expr {$next eq "old" ? "new" : "old"}]
                start_server [moving_server [set $next]] { assert_equal {a b c d} [keys_now] }
            }
        }
    } {} {}

    test "torc-check follows the file" {
        set old [tmpdir moves]
        set new [tmpdir moves]
        start_server [moving_server $old] {
            r set a 1
            r config set dir $new
            rewrite
        }
        set said [exec [file dirname $::server_binary]/torc-check $old/appendonlydir/appendonly.aof.manifest]
        assert_match "*files are in $new/appendonlydir*All AOF files and manifest are valid" $said
    } {} {}

    test "dir can be changed and changed back" {
        set folders [list [tmpdir moves] [tmpdir moves] [tmpdir moves]]
        start_server [moving_server [lindex $folders 0]] {
            for {set i 0} {$i < 12} {incr i} {
                r set key:$i 1
                r config set dir [lindex $folders [expr {$i * 5 % 7 % 3}]]
                if {$i % 4 == 3} { rewrite }
            }
            set digest [debug_digest]
            r debug loadaof
            assert_equal $digest [debug_digest]
            kill_it
        }
        foreach folder $folders {
            start_server [moving_server $folder] { assert_equal 12 [llength [keys_now]] }
        }
    } {} {needs:debug}

    test "A folder that holds other data, or cannot be written, is refused" {
        set folder [tmpdir moves]
        set other [tmpdir moves]
        start_server [moving_server $other] { r set other 1 }
        start_server [moving_server $folder] {
            r set a 1
            assert_error "ERR CONFIG SET failed*holds another append only file*" {r config set dir $other}
            assert_equal [list dir $folder] [r config get dir]
            start_server [moving_server $other] {
                wait_done_loading r
                assert_error "ERR CONFIG SET failed*belongs to another server*" {r config set dir $folder}
                assert_equal other [keys_now]
            }
            r set b 1
            kill_it
        }
        start_server [moving_server $folder] { assert_equal {a b} [keys_now] }
        start_server [moving_server $other] { assert_equal other [keys_now] }
    } {} {}

    test "A missing folder fails the start instead of starting empty" {
        set old [tmpdir moves]
        set new [tmpdir moves]
        start_server [moving_server $old] {
            r set a 1
            r config set dir $new
            rewrite
        }
        file rename $new $new.away
        set pid [process::start [list $::server_binary --port [port::take] --dir $old --appendonly yes] $old $old/out $old/err]
        process::wait_gone $pid 10000
        process::forget $pid
        assert_match "*moved to $new/appendonlydir/appendonly.aof.manifest with dir, and is not there*" \
            [server::read_whole $old/out]
        file rename $new.away $new
        start_server [moving_server $old] { assert_equal a [keys_now] }
    } {} {}

    test "With appendonly no, dir only changes where a new file would be created" {
        set old [tmpdir moves]
        set new [tmpdir moves]
        start_server [moving_server $old appendonly no] {
            r set a 1
            r config set dir $new appendonly yes
            waitForBgrewriteaof r
            assert_equal {{} 2} [list [files_in $old] [llength [files_in $new]]]
            r config set appendonly no
            wait_for_condition 500 10 { [s aof_enabled] == 0 } else { fail "it is still on" }
            r config set dir $old
            rewrite
            assert_equal 1 [llength [files_in $old]]
        }
    } {} {}
}

tags {aof external:skip torc} {
    test "Files that are moved, deleted or replaced are rewritten before a write is acknowledged" {
        set other [tmpdir moves]
        start_server [moving_server $other] { r set other 1; rewrite; r set other 2 }
        foreach {policy deed} {
            always   {file rename $parts $folder/away}
            always   {file delete $increment}
            always   {file delete -force $parts; file copy $other/appendonlydir $parts}
            always   {file copy -force $other/appendonlydir/appendonly.aof.2.incr.aof $increment}
            always   {close [open $increment w]}
            everysec {file delete -force $parts}
        } {
            set folder [tmpdir moves]
            set parts $folder/appendonlydir
            set increment $parts/appendonly.aof.1.incr.aof
            start_server [moving_server $folder appendfsync $policy] {
                r set a 1
                r waitaof 1 0 0
                eval $deed
                r set b 1
                if {$policy eq "everysec"} { assert_equal {1 0} [r waitaof 1 0 10000] }
                kill_it
            }
            start_server [moving_server $folder] { assert_equal {a b} [keys_now] "$policy: $deed" }
        }
        start_server [moving_server $other] { assert_equal other [keys_now] }
    } {} {}

    test "Files that replaced the server's own are kept" {
        set folder [tmpdir moves]
        set other [tmpdir moves]
        start_server [moving_server $other] { r set other 1 }
        start_server [moving_server $folder] {
            r set a 1
            file rename $folder/appendonlydir $folder/away
            file copy $other/appendonlydir $folder/appendonlydir
            r set b 1
            verify_log_message 0 "*was moved, deleted or replaced while it was written*" 0
            verify_log_message 0 "*is not deleted: its manifest is now appendonly.aof.manifest.old-*" 0
            file rename -force [glob $folder/appendonlydir/*.old-*] $folder/appendonlydir/appendonly.aof.manifest
            r config set appendonly no
        }
        start_server [moving_server $folder] { assert_equal other [keys_now] }
    } {} {}
}
