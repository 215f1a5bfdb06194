# SCRIPT DEBUG SYNC: a script stops at its lines and its client inspects it. The output matches Redis's.

# The next EVAL of this connection stops at its first line.
proc debugged {text args} {
    set rd [redis_deferring_client]
    $rd script debug sync
    assert_equal OK [$rd read]
    $rd eval $text {*}$args
    assert_match "{\\* Stopped at 1, stop reason = step over} *" [$rd read]
    return $rd
}

proc ask {rd args} {
    $rd {*}$args
    $rd read
}

start_server {tags {scripting}} {
    r config set busy-reply-threshold 10

    test "Steps, breakpoints and variables" {
        set rd [debugged "local a = {1, 'x'}\nfor i = 1, 2 do\n  a\[1\] = redis.call('incr', KEYS\[1\])\nend\nredis.debug(a)\nreturn a" 1 counter arg]
        assert_equal {{* Stopped at 2, stop reason = step over} {-> 2   for i = 1, 2 do}} [ask $rd step]
        assert_equal {{<value> {1; "x"}}} [ask $rd print a]
        assert_equal {{<value> {"arg"}}} [ask $rd p ARGV]
        assert_equal {{No such variable.}} [ask $rd p nosuch]
        assert_equal 3 [llength [ask $rd break 3]]
        assert_match "{\\* Stopped at 3, stop reason = break point} *" [ask $rd continue]
        assert_equal {{<redis> get counter} {<reply> NULL}} [ask $rd redis get counter]
        assert_equal {{All breakpoints removed.}} [ask $rd b 0]
        assert_equal {{<debug> line 5: {2; "x"}} <endsession>} [ask $rd c]
        assert_equal {2 x} [$rd read]
        assert_error "*I/O error*" { ask $rd ping }
        $rd close
        r get counter
    } {2}

    test "As in Valkey, server is a second name for the debugger's command redis" {
        set rd [debugged {return 1} 0]
        assert_equal {{<redis> get nosuch} {<reply> NULL}} [ask $rd server get nosuch]
        ask $rd continue
        assert_equal 1 [$rd read]
        $rd close
        r ping
    } {PONG} {torc}

    test "Other clients are served or get BUSY, and can kill the script" {
        set other [redis_client]
        set rd [debugged "while true do\n  pcall(redis.call, 'get', 'x')\nend" 0]
        assert_error "BUSY*" { $other get x }
        assert_equal OK [$other script kill]
        assert_equal <endsession> [$rd read]
        assert_error "*Script killed by user*" { $rd read }
        $rd close
        $other close
        r ping
    } {PONG}

    test "Code from the debugging client yields, and can be killed too" {
        set other [redis_client]
        set rd [debugged "local x = 1\nreturn x" 0]
        after 30 ;# busy-reply-threshold passes while the script is stopped
        assert_equal {{<retval> 3}} [ask $rd eval 1 + 2]
        assert_match "*nonexistent global variable 'x'*" [ask $rd eval x]
        assert_match "*boom*" [ask $rd eval error('boom')]
        $rd eval "while true do end"
        after 30
        assert_equal OK [$other script kill]
        assert_match "*Script killed by user*" [$rd read]
        catch { $rd read }
        $rd close
        $other close
        wait_for_condition 100 50 {![catch {r ping}]} else { fail "the script goes on" }
    }

    test "Other clients get no BUSY after the debugging client has disconnected" {
        for {set i 0} {$i < 30} {incr i} {
            [debugged "redis.call('set', 'x', ARGV\[1\])" 0 $i] close
            assert_equal $i [r get x]
        }
    }

    test "The script runs to its end if its client disconnects" {
        set rd [debugged "for i = 1, 3 do\n  redis.call('set', 'x', i)\nend" 0]
        $rd close
        wait_for_condition 100 50 {![catch {r get x} x] && $x == 3} else { fail "it does not" }
    }

    test "Hostile values cannot end or stall the debugger" {
        set rd [debugged "local t = {} for i = 1, 9 do local u = {} for j = 1, 99 do u\[j\] = t end t = u end\nreturn 1" 0]
        assert_equal {{<error> ?}} [ask $rd eval "error(setmetatable({}, {__index = function() error('x') end}))"]
        assert_equal {{<retval> "."}} [ask $rd eval {'\.'}]
        ask $rd break 2
        ask $rd continue
        assert_match "*<value> *..." [lindex [ask $rd print t] 0]
        assert_equal <endsession> [ask $rd continue]
        $rd close
    }

    test "After SCRIPT DEBUG YES no script runs, since its writes would be kept" {
        r set orders 1
        set digest [r script load {return redis.call('del', 'orders')}]
        assert_error "*use SCRIPT DEBUG SYNC*" { r script debug yes }
        assert_error "*script was not run*" { r eval {return redis.call('del', 'orders')} 0 }
        assert_error "*script was not run*" { r evalsha $digest 0 }
        r multi
        r evalsha $digest 0
        assert_error "*script was not run*" { r exec }
        assert_equal 1 [r exists orders]
        r script debug no
        r evalsha $digest 0
    } {1}

    test "What cannot be debugged gives an error or runs normally" {
        assert_error "*use SCRIPT DEBUG SYNC*" { r script debug yes }
        assert_error "ERR Use SCRIPT DEBUG YES/SYNC/NO" { r script debug maybe }
        r script debug sync
        r script debug no
        assert_equal 1 [r eval {return 1} 0]
        r script debug sync
        r multi
        r eval {return 2} 0
        assert_equal 2 [r exec]
        set rd [redis_deferring_client]
        $rd script debug sync
        $rd read
        $rd eval "return (" 0
        assert_equal <endsession> [$rd read]
        assert_error "*Error compiling script*" { $rd read }
        $rd close
    }
}
