# The end of a server: SHUTDOWN, signals, what they leave and what they say.

proc wait_until_gone {} {
    wait_for_condition 500 10 { ![process::alive [srv pid]] } else { fail "it still lives" }
}

tags {shutdown external:skip} {
    test "SHUTDOWN ends the server without a reply" {
        start_server {} {
            assert_error "I/O error*" { r shutdown }
            wait_until_gone
            verify_log_message 0 "*User requested shutdown*" 0
            verify_log_message 0 "*ready to exit, bye bye*" 0
        }
    }

    test "SHUTDOWN NOSAVE, NOW, FORCE" {
        foreach options {nosave now force {nosave now force}} {
            start_server {} {
                assert_error "I/O error*" { r shutdown {*}$options }
                wait_until_gone
                verify_log_message 0 "*bye bye*" 0
            }
        }
    }

    test "SHUTDOWN's refusals" {
        start_server {} {
            assert_replies {
                {shutdown nosuch}       {-ERR syntax error}
                {shutdown save nosave}  {-ERR syntax error}
                {shutdown abort now}    {-ERR syntax error}
                {shutdown nosave abort} {-ERR syntax error}
                {shutdown abort}        {-ERR No shutdown in progress.}
                {ping}                  PONG
            }
        }
    }

    test "Signals that end: TERM and INT" {
        foreach signal {TERM INT} {
            start_server {} {
                exec kill -$signal [srv pid]
                wait_until_gone
                verify_log_message 0 "*Received SIG$signal scheduling shutdown*" 0
                verify_log_message 0 "*bye bye*" 0
            }
        }
    }

    test "A second SIGTERM does not cost the last snapshot, a second SIGINT ends all at once" {
        foreach {signal saved} {TERM 1 INT 0} {
            set folder [tmpdir insist]
            start_server [list overrides [list save {3600 1} dir $folder rdb-key-save-delay 30000]] {
                server_may_die
                for {set i 0} {$i < 10} {incr i} { r set key$i value }
                exec kill -$signal [srv pid]
                wait_for_log_messages 0 {"*Saving the final RDB snapshot*"} 0 500 10
                exec kill -$signal [srv pid]
                wait_until_gone
                assert_equal $saved [file exists $folder/dump.rdb]
                assert_equal [expr {!$saved}] [count_log_message 0 "You insist"]
            }
        }
    }

    test "Signals that do not: HUP and PIPE" {
        start_server {} {
            exec kill -HUP [srv pid]
            exec kill -PIPE [srv pid]
            assert_equal PONG [r ping]
        }
    }

    test "SIGSTOP and SIGCONT" {
        start_server {} {
            set rd [redis_deferring_client]
            pause_process [srv pid]
            $rd set k v
            resume_process [srv pid]
            assert_equal OK [$rd read]
            $rd close
        }
    }

    test "shutdown-on-sigterm is obeyed and kept" {
        start_server {overrides {shutdown-on-sigterm "nosave now"}} {
            assert_equal {shutdown-on-sigterm {nosave now}} [r config get shutdown-on-sigterm]
            assert_error "ERR CONFIG SET failed*" { r config set shutdown-on-sigterm nosuch }
            exec kill -TERM [srv pid]
            wait_until_gone
        }
    }

    test "Clients hear the end, whatever they are doing" {
        start_server {} {
            set subscriber [redis_deferring_client]
            subscribe $subscriber {x}
            set half [redis_deferring_client]
            $half write "*2\r\n\$3\r\nGET\r\n"
            $half flush
            catch { r shutdown nosave }
            foreach rd [list $subscriber $half] {
                assert_error "I/O error*" { $rd read }
                $rd close
            }
            wait_until_gone
        }
    }

    test "The pid file is written and removed" {
        set folder [tmpdir pidfile]
        start_server [list overrides [list pidfile $folder/server.pid]] {
            assert_equal [srv pid] [string trim [server::read_whole $folder/server.pid]]
            catch { r shutdown nosave }
            wait_until_gone
            assert_equal 0 [file exists $folder/server.pid]
        }
    }

    test "The log begins with what tools look for" {
        start_server {} {
            set log [server::read_whole [srv stdout]]
            assert_match "*[srv pid]*Server initialized*Ready to accept connections*" $log
            r ping
        }
    }

    test "A log file is written instead of standard output" {
        set folder [tmpdir logfile]
        start_server [list overrides [list logfile $folder/server.log]] {
            assert_match "*Ready to accept connections*" [server::read_whole $folder/server.log]
            assert_no_match "*Ready to accept connections*" [server::read_whole [srv stdout]]
        }
    }

    test "Files without a folder in their names are in dir, not where the server was started" {
        set folder [tmpdir relative]
        start_server [list overrides [list dir $folder logfile server.log pidfile server.pid unixsocket s.sock]] {
            assert_match "*Ready to accept connections*" [server::read_whole $folder/server.log]
            assert_equal "[srv pid]\n" [server::read_whole $folder/server.pid]
            assert_equal socket [file type $folder/s.sock]
        }
    }

    test "A log file that cannot be opened stops the start" {
        catch { exec $::server_binary --port 0 --logfile [tmpdir nolog]/no/folder.log 2>@1 } error
        set error
    } {*an't open the log file*No such file or directory*}

    test "Log levels" {
        start_server {overrides {loglevel warning}} {
            assert_no_match "*Ready to accept*" [server::read_whole [srv stdout]]
            r config set loglevel debug
            assert_equal {loglevel debug} [r config get loglevel]
        }
    }

    test "The process title says what runs and where" {
        start_server {} {
            set title [string map {"\x00" " "} [server::read_whole /proc/[srv pid]/cmdline]]
            assert_match "*[srv port]*" $title
            set name [string range [file tail $::server_binary] 0 14]
            assert_equal "$name\n" [server::read_whole /proc/[srv pid]/comm] ;# what pidof and killall look for
            r config set proc-title-template "CHANGED {title} {port}"
            set title [string map {"\x00" " "} [server::read_whole /proc/[srv pid]/cmdline]]
            assert_match "CHANGED * [srv port]*" $title
            set port [port::take]
            r config set port $port
            set title [string map {"\x00" " "} [server::read_whole /proc/[srv pid]/cmdline]]
            r config set port [srv port]
            assert_match "CHANGED * $port*" $title
        }
    }
}

start_server {tags {shutdown torc external:skip} overrides {save ""}} {
    test "BGSAVE CANCEL ends a scheduled or running save, which is no failure" {
        assert_error {ERR Background saving is currently not in progress or scheduled} { r bgsave cancel }
        r multi
        r bgsave
        r bgsave cancel
        assert_equal "Scheduled background saving cancelled" [lindex [r exec] 1]
        populate 10
        r config set rdb-key-save-delay 100000000
        r bgsave
        wait_for_condition 500 10 { [s current_save_keys_processed] > 0 } else { fail "no key was saved" }
        assert_equal "Background saving cancelled" [r bgsave cancel]
        waitForBgsave r
        assert_equal {ok 0} [list [s rdb_last_bgsave_status] [s rdb_saves]]
        assert_equal {} [glob -nocomplain [lindex [r config get dir] 1]/*.rdb]
        r config set rdb-key-save-delay 0
        assert_equal OK [r save]
    }

    test "Without slots, SAFE and FAILOVER do not hold a shutdown up" {
        assert_error "I/O error*" { r shutdown safe failover }
        wait_until_gone
        verify_log_message 0 "*No failover before the shutdown*" 0
    }
}
