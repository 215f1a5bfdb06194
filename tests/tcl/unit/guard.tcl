# GUARD: the commands that sentinels send to a server. Leases and failovers are tested in tests/guard.

proc member {n} { format %040x $n }

proc guard_record {version epoch primary args} {
    set text "version $version\nconfiguration 1\nsentinel [member 100] 127.0.0.1:1\n"
    set run [expr {$version > 1 ? "run [s run_id] " : ""}]
    append text "group g epoch $epoch primary [member $primary] ${run}acks 0 changed $version\n"
    set n 0
    foreach port $args { append text "member g [member [incr n]] 127.0.0.1:$port\n" }
    return $text
}

proc guard_field {client name} { dict get [$client guard status] $name }

start_server {tags {guard torc external:skip}} {
    test "GUARD of an unmanaged server" {
        assert_equal {free {} 0 primary} [list [guard_field r state] [guard_field r group] [guard_field r refused] \
            [guard_field r role]]
        assert_replies [list \
            {guard adopt x y}                                  "-ERR An id has 40 hexadecimal digits, in lower case" \
            [list guard adopt [member 1] "version 1 2"]        "-ERR Invalid record: *" \
            {guard refuse g 0}                                 "-ERR Invalid epoch" \
            {guard detach g 1}                                 "-ERR GUARD REFUSE comes first" \
            {guard watch x}                                    "-ERR An id has 40 hexadecimal digits, in lower case" \
            {guard nonsense}                                   "-ERR unknown subcommand 'nonsense'. Try GUARD HELP." \
        ]
        assert_match "*GUARD <subcommand>*" [lindex [r guard help] 0]
    }

    test "A primary without replicas needs no lease renewal" {
        r set before 1
        assert_equal OK [r guard adopt [member 1] [guard_record 1 1 1 [srv port]]]
        assert_equal {leading g 1 -1} [list [guard_field r state] [guard_field r group] [guard_field r last-epoch] \
            [guard_field r lease-ms]]
        assert_equal 1 [r get before]
        assert_equal leading [s guard_state]
        assert_equal OK [r guard adopt [member 1] [guard_record 1 1 1 [srv port]]]
        assert_error "ERR This server is no member of 'h'" {r guard refuse h 1}
        assert_error "OTHER [member 1]" {r guard adopt [member 2] [guard_record 2 1 1 [srv port] 2]}
    }

    test "A delta that was made for another text changes nothing" {
        assert_error "MISFIT *" {r guard adopt [member 1] "delta 1 2 7 20\ninsert 10\nversion 2\n"}
        assert_error "MISFIT *" {r guard adopt [member 1] "delta 1 2 7 14\ncopy 5 999999\n"}
        assert_equal 1 [guard_field r version]
        assert_error "ERR syntax*" {r guard probe 127.0.0.1:1}
    }

    test "Only sentinels choose the primary of a managed server" {
        assert_error "ERR REPLICAOF not allowed*" {r replicaof no one}
        assert_error "ERR No sentinel watches*" {r failover}
    }

    test "A fence stops a primary until it is confirmed in the next epoch" {
        assert_equal 2 [lindex [r guard refuse g 2] 0]
        set waiting [redis_deferring_client]
        $waiting set after 1
        set detached [r guard detach g 2]
        assert_equal {1 1} [list [lindex $detached 0] [lindex $detached 2]]
        assert_equal PONG [r ping]
        assert_equal OK [r guard adopt [member 1] [guard_record 2 2 1 [srv port]]]
        assert_equal OK [$waiting read]
        assert_equal 2 [guard_field r last-epoch]
        assert_error "STALE 2" {r guard adopt [member 1] [guard_record 1 1 1 [srv port]]}
        $waiting close
    }

    test "torc.guard is written to both the old and the new dir" {
        set other [file join [srv folder] other]
        file mkdir $other
        r config set dir $other
        assert_equal 5 [lindex [r guard refuse g 5] 0]
        foreach folder [list [srv folder] $other] {
            assert {[log_file_matches [file join $folder torc.guard] "*refused 5*"]}
        }
        r config set dir [srv folder]
    }

    test "A server that is removed from the record is unmanaged again" {
        assert_equal OK [r guard adopt [member 1] "version 3\nconfiguration 1\nsentinel [member 100] 127.0.0.1:1\n"]
        assert_equal free [guard_field r state]
        assert_equal 1 [r get after]
        assert_equal OK [r replicaof no one]
    }
}

start_server {tags {guard torc external:skip} overrides {repl-diskless-sync-delay 0}} {
    start_server {overrides {busy-reply-threshold 1}} {
        test "A replica that is removed while a script runs becomes unmanaged when the script ends" {
            set record [guard_record 1 1 1 [srv -1 port] [srv port]]
            r replicaof 127.0.0.1 [srv -1 port] ;# a demoted primary would disconnect the clients of this test
            assert_equal OK [r -1 guard adopt [member 1] $record]
            assert_equal OK [r guard adopt [member 2] $record]
            wait_for_condition 500 20 {[guard_field r state] eq "following"} else { fail "it does not follow" }
            set without [guard_record 2 1 1 [srv -1 port]]
            set script [redis_deferring_client]
            $script eval {while true do end} 0
            wait_for_condition 500 20 {[catch {r ping} error] && [string match BUSY* $error]} else {
                fail "the script does not run"
            }
            assert_equal OK [r guard adopt [member 2] $without]
            r script kill
            assert_error "*killed*" {$script read}
            wait_for_condition 500 20 {[guard_field r state] eq "free"} else { fail "it is still managed" }
            assert_equal replica [guard_field r role]
            $script close
        }
    }
}

start_server {tags {guard torc external:skip}} {
    set deployment 0123456789abcdef

    test "An unmanaged server shares nothing" {
        assert_error "NOTSHARED *" {r guard share config set timeout 5}
        assert_error "ERR Only ACL SETUSER*" {r guard share config get timeout}
        assert_error "TRYAGAIN *" {r guard sync $deployment 0 0 spreading ""}
    }

    test "GUARD SYNC applies entries, but no option of one process" {
        r guard adopt [member 1] "[guard_record 1 1 1 [srv port]]deployment $deployment\n"
        assert_error "ERR Line 2 *" {r guard sync $deployment 0 0 spreading "1 1 option timeout 900\nnonsense\n"}
        assert_equal {timeout 0} [r config get timeout]
        set reply [r guard sync $deployment 3 2 spreading "1 1 option timeout 900\n2 2 option dbfilename other.rdb\n"]
        assert_equal {3 2 {} dbfilename} [list {*}[lrange $reply 0 2] [lindex $reply 6]]
        assert_equal {{timeout 900} {dbfilename dump.rdb}} [list [r config get timeout] [r config get dbfilename]]
    }

    test "GUARD SHARE replies when the change has settled, and hides its password" {
        r config set slowlog-log-slower-than 0
        r guard sync $deployment 3 2 spreading ""
        set waiting [redis_deferring_client]
        $waiting guard share acl setuser shop on >secret
        wait_for_condition 500 10 {"shop" in [r acl users]} else { fail "the user was not created" }
        lassign [r guard sync $deployment 3 2 settled ""] digest newest entries disk clients
        assert_match "* user shop *" $entries
        assert_equal waiting $clients
        r guard sync $deployment $digest $newest settled ""
        assert_equal OK [$waiting read]
        assert_no_match *secret* "$entries [r slowlog get -1]"
        $waiting close
    }
}
