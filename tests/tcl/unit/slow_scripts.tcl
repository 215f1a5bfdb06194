# Slow scripts: other clients get BUSY, KILL stops a script wherever it is, and its writes stay atomic.

# Runs the script on its own connection and waits until other clients get BUSY.
proc begin_slow {text args} {
    set rd [redis_deferring_client]
    $rd eval $text {*}$args
    wait_for_condition 100 50 {[catch {r ping} e] && [string match "BUSY*" $e]} else { fail "no client gets BUSY" }
    return $rd
}

proc wait_until_free {} {
    wait_for_condition 100 50 {![catch {r ping}]} else { fail "the script goes on" }
}

start_server {tags {scripting}} {
    test "A lowered threshold applies from the next script on" {
        r config set busy-reply-threshold 3600000
        r eval {return 1} 0
        r config set busy-reply-threshold 10
        set rd [begin_slow {while true do end} 0]
        r script kill
        $rd close
        wait_until_free
    }

    # KILL takes effect at once, whatever the script is doing.
    foreach {what text} {
        "an endless loop"                   {while true do end}
        "one that catches errors"           {while true do pcall(function() while true do end end) end}
        "one in a coroutine"                {while true do coroutine.wrap(function() pcall(function() while true do end end) end)() end}
        "one that calls commands"           {while true do redis.call('get', 'x') end}
        "one that catches their errors"     {while true do redis.pcall('nosuch') end}
        "an error handler"                  {while true do xpcall(error, function() while true do end end) end}
        "a pattern that backtracks"         {return string.find(string.rep('a', 200), string.rep('a?', 200) .. string.rep('a', 201))}
        "a pattern that tries all lengths"  {return string.match(string.rep('a', 3000), '.-.-.-.-b')}
        "a sort"                            {local t = {} for i = 1, 3000000 do t[i] = -i end while true do table.sort(t) end}
        "a recursion"                       {local function f(n) if n > 0 then f(n - 1) f(n - 1) end end f(100)}
    } {
        test "KILL ends $what" {
            set rd [begin_slow $text 0]
            assert_error "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE." { r get x }
            assert_equal OK [r script kill]
            assert_error "*Script killed by user with SCRIPT KILL*" { $rd read }
            $rd close
            wait_until_free
            assert_error "NOTBUSY*" { r script kill }
            r eval {return 'well'} 0
        } {well}
    }

    test "Which commands are allowed while a script is busy" {
        r set x before
        set other [redis_client] ;# a new one would be told BUSY, too
        set rd [begin_slow {while true do end} 0]
        assert_equal OK [$other multi]
        assert_error "BUSY*" { $other set x after }
        assert_equal OK [$other discard]
        assert_error "BUSY*" { $other eval {return 1} 0 }
        assert_error "BUSY*" { $other function kill }
        assert_match "*running_script*while true do end*duration_ms*" [$other function stats]
        assert_error "BUSY*" { $other shutdown }
        r script kill
        catch { $rd read }
        $rd close
        $other close
        wait_until_free
        r get x
    } {before}

    test "A script that has written runs to its end, as one transaction" {
        r del x y
        r config set appendonly yes
        waitForBgrewriteaof r
        set waiting [redis_deferring_client]
        $waiting blpop x 0
        wait_for_blocked_clients_count 1
        r debug set-disable-deny-scripts 1
        set other [redis_client]
        set rd [begin_slow {
            redis.call('rpush', 'x', 1)
            repeat until string.find(redis.call('client', 'list'), 'name=enough', 1, true)
            redis.call('rpush', 'x', 2)
            redis.call('set', 'y', 1)
            return 'whole'
        } 0]
        assert_error "UNKILLABLE*" { r script kill }
        $other hello 2 setname enough
        assert_equal whole [$rd read]
        assert_equal {x 1} [$waiting read]
        r debug set-disable-deny-scripts 0
        foreach client [list $rd $waiting $other] { $client close }
        r debug loadaof
        r config set appendonly no
        list [r lrange x 0 -1] [r get y]
    } {2 1} {needs:debug external:skip}

    test "A slow script inside EXEC, between the replies of other commands" {
        r set x 1
        set rd [redis_deferring_client]
        $rd multi
        $rd incr x
        $rd eval {while true do end} 0
        $rd incr x
        $rd exec
        $rd ping
        wait_for_condition 100 50 {[catch {r ping} e] && [string match "BUSY*" $e]} else { fail "no script runs" }
        r script kill
        foreach _ {1 2 3 4} { $rd read }
        assert_error "*killed by user*" { $rd read }
        assert_equal PONG [$rd read]
        $rd close
        r get x
    } {3}

    test "The client of a slow script may disconnect" {
        set rd [begin_slow {for i = 1, 1e9 do end} 0]
        $rd close
        assert_error "BUSY*" { r ping }
        r script kill
        wait_until_free
        r ping
    } {PONG}

    test "Scripts below the threshold run undisturbed" {
        for {set i 0} {$i < 200} {incr i} { r eval {for i = 1, 1000 do end} 0 }
        r config set busy-reply-threshold 5000
        r eval {for i = 1, 100000 do redis.call('ping') end return 'ok'} 0
    } {ok}
}

start_server {tags {scripting}} {
    test "SHUTDOWN NOSAVE stops a script that has written, and keeps none of its writes" {
        r config set busy-reply-threshold 10
        r config set appendonly yes
        waitForBgrewriteaof r
        r set before 1
        set rd [begin_slow {redis.call('set', 'x', 1) redis.call('set', 'y', 1) while true do end} 0]
        assert_error "UNKILLABLE*" { r script kill }
        catch { r shutdown nosave }
        $rd close
        restart_server 0 true false
        list [r exists x] [r exists y]
    } {0 0} {external:skip}
}
