# FUNCTION and FCALL: libraries, what they may do while loading, and how they are persisted and replicated.

proc library {name body {flags {}}} {
    return "#!lua name=$name\nredis.register_function{function_name='$name', flags={$flags}, callback=function(keys, args) $body end}"
}

start_server {tags {scripting functions}} {
    test "A library registers functions" {
        assert_equal sum [r function load {#!lua name=sum
            local function add(list) local s = 0 for _, n in ipairs(list) do s = s + n end return s end
            redis.register_function('sum', function(keys, args) return add(args) end)
            redis.register_function{function_name='first', callback=function(keys) return redis.call('get', keys[1]) end,
                                    description='the value', flags={'no-writes', 'allow-stale'}}
        }]
        r set x 5
        assert_replies {
            {fcall sum 0 1 2 3}             6
            {fcall SUM 0}                   0
            {fcall first 1 x}               5
            {fcall_ro first 1 x}            5
            {fcall_ro sum 0}                {-ERR Can not execute a script with write flag using *_ro command.}
            {fcall none 0}                  {-ERR Function not found}
            {fcall sum x}                   {-ERR Bad number of keys provided}
            {fcall sum 1}                   {-ERR Number of keys can't be greater than number of args}
            {fcall sum -1}                  {-ERR Number of keys can't be negative}
            {function delete none}          {-ERR Library not found}
        }
        r function stats
    } {running_script {} engines {LUA {libraries_count 1 functions_count 2}}}

    test "Function errors include the line number" {
        r function load replace "#!lua name=bad\nredis.register_function('bad', function()\nlocal x = 1\nredis.call('nosuch')\nend)"
        assert_error "ERR Unknown Redis command called from script script: bad, on @user_function:4." { r fcall bad 0 }
        r function load replace "#!lua name=bad\nredis.register_function('bad', function()\nreturn redis.call('nosuch')\nend)"
        assert_error "ERR Unknown Redis command called from script script: bad, on @user_function:3." { r fcall bad 0 }
    }

    test "A library cannot access data while it loads" {
        foreach {text error} {
            {redis.call('get', 'x')}            {*nonexistent global variable 'call'*}
            {string.rep('x', 3)}                {*nonexistent global variable 'string'*}
            {x = 1}                             {*Attempt to modify a readonly table*}
            {return 1}                          {*No functions registered*}
            {while true do end}                 {*FUNCTION LOAD timeout*}
            {redis.register_function('a b', function() end)}    {*can only contain letters, numbers, or underscores*}
        } {
            assert_error $error [list r function load "#!lua name=wrong\n$text"]
        }
        r function delete bad
        llength [r function list]
    } {1}

    test "Libraries are part of the data: a reload, a restart, the append-only file" {
        r function load [library kept {return 'kept'}]
        set digest [r script load {return 'by digest'}]
        r debug reload
        assert_equal {kept 6} [list [r fcall kept 0] [r fcall sum 0 1 2 3]]
        r save
        restart_server 0 true false
        assert_equal kept [r fcall kept 0]
        assert_equal {by digest} [r evalsha $digest 0]
        r config set appendonly yes
        waitForBgrewriteaof r
        r function load [library later {return 'later'}]
        r function delete sum
        set other [r script load {return 'other'}]
        r debug loadaof
        assert_equal {kept later} [list [r fcall kept 0] [r fcall later 0]]
        assert_error "ERR Function not found" { r fcall sum 0 }
        assert_equal other [r evalsha $other 0]
        r config set appendonly no
    } {OK} {needs:debug external:skip torc}

    test "A loaded script is kept by an append-only file whose base is commands" {
        set digest [r script load {return 'in the base'}]
        r config set aof-use-rdb-preamble no appendonly yes
        waitForBgrewriteaof r
        r config rewrite
        restart_server 0 true false
        r config set appendonly no aof-use-rdb-preamble yes
        r evalsha $digest 0
    } {in the base} {external:skip torc}

    test "DUMP and RESTORE" {
        r function flush
        r function load [library kept {return 'kept'}]
        set payload [r function dump]
        assert_error "ERR Library * already exists" { r function restore $payload }
        assert_equal OK [r function restore $payload replace]
        r function flush
        assert_equal {} [r function list]
        assert_equal OK [r function restore $payload]
        assert_error "ERR DUMP payload version or checksum are wrong" { r function restore [string range $payload 1 end] }
        r fcall kept 0
    } {kept}

    test "FLUSHALL keeps the libraries" {
        r flushall
        r fcall kept 0
    } {kept}
}

start_server {tags {scripting functions repl external:skip}} {
    r function load [library before {return 'before'} 'no-writes']
    set digest [r script load {return 'digest'}]
    start_server {} {
        test "Replicas have the functions, and after a promotion the scripts of EVAL" {
            r replicaof [srv -1 host] [srv -1 port]
            wait_for_condition 100 100 {[s master_link_status] eq "up"} else { fail "the link is not up" }
            assert_equal before [r fcall before 0]
            assert_error "READONLY*" { r function flush }
            r -1 function load [library after {return redis.call('set', keys[1], 'by a function')}]
            r -1 fcall after 1 x
            wait_for_condition 100 100 {[r get x] eq "by a function"} else { fail "the effect did not arrive" }
            r -1 function delete before
            wait_for_condition 100 100 {[llength [r function list]] == 1} else { fail "the library is still there" }
            set loaded [r -1 script load {return 'loaded later'}]
            wait_for_condition 100 100 {[r script exists $loaded] == 1} else { fail "the script did not arrive" }
            r replicaof no one
            assert_equal {loaded later} [r evalsha $loaded 0]
            r evalsha $digest 0
        } {digest} {torc}
    }
}
