# The vulnerabilities in Redis's Lua advisories, and similar inputs: each gets a reply, and the server keeps running.

start_server {tags {scripting}} {
    foreach {weakness text answer} {
        "CVE-2022-24834: sizes that overflow in cjson"      {return cjson.encode(string.rep('"', 1000000)):len()}               2000002
        "CVE-2022-24834: and in cmsgpack"                   {return #cmsgpack.pack({string.rep('x', 70000), 1, 2, 3})}          70009
        "CVE-2022-24834: nothing nests without end"         {local t = {} for i = 1, 100000 do t = {t} end return cjson.encode(t)}  {-ERR *Cannot serialise, excessive nesting*}
        "CVE-2024-31449: bit.tohex with the least number"   {return bit.tohex(65535, -2147483648)}                              0000FFFF
        "CVE-2025-46817: unpack over all integers"          {return {unpack({}, -2147483648, 2147483647)}}                      {-ERR *too many results to unpack*}
        "CVE-2025-46817: unpack up to the last one"         {return {unpack({1, 2}, 1, 2147483647)}}                            {-ERR *too many results to unpack*}
        "CVE-2025-46818: metatables of strings"             {getmetatable('').__index = function() return 'mine' end}           {-ERR *Attempt to modify a readonly table*}
        "CVE-2025-46818: and what hangs on them"            {getmetatable('').__index.upper = string.lower}                     {-ERR *Attempt to modify a readonly table*}
        "CVE-2025-46819: an unfinished long string"         {return [==========================}                                {-ERR Error compiling script*}
        "CVE-2025-46819: one that ends in its bracket"      {return [=[ ]=}                                                     {-ERR Error compiling script*}
        "CVE-2025-46819: the same in a comment"             {--[==[ ]=]}                                                        {-ERR Error compiling script*}
        "coroutines within coroutines"                      {local function f() coroutine.wrap(f)() end f()}                    {-ERR *stack overflow*}
        "replacements within replacements"                  {local function f() return (string.gsub('a', 'a', f)) end f()}      {-ERR *stack overflow*}
        "comparisons within comparisons"                    {local function f() table.sort({2, 1}, f) end f()}                  {-ERR *stack overflow*}
        "brackets without end"                              {return loadstring(string.rep('(', 100000))}                        {}
        "a pattern with too many parts"                     {return string.find(string.rep('a', 9999), string.rep('a?', 9999))} {-ERR *pattern too complex*}
        "a string as large as can be"                       {return string.rep('x', 2^40)}                                      {-ERR *resulting string too large*}
        "formats that would overflow"                       {return #string.format('%99.99f', -1e308)}                          410
        "a size that no struct has"                         {return struct.pack('i2147483647', 1)}                              {-ERR *integral size*larger than limit*}
        "offsets before the beginning"                      {return struct.unpack('s', 'x', -2147483648)}                       {-ERR *data string too short*}
        "arrays that announce more than they hold"          {return cmsgpack.unpack('\221\255\255\255\255')}                    {-ERR *Missing bytes in input*}
        "compiled code"                                     {return loadstring('\27LJ\2\0')}                                    {}
    } {
        test $weakness {
            set failed [catch { r eval $text 0 } got]
            if {$failed} { set got "-$got" }
            assert_match $answer $got
            r ping
        } {PONG} {torc}
    }

    foreach {kind meta} {
        "fail"      {{__index = function() error('no field') end, __newindex = function() error('no field') end}}
        "never end" {{__index = function() while true do end end, __newindex = function() while true do end end}}
    } {
        test "An error object whose metamethods $kind gives its error" {
            set raise "error(setmetatable({err = 'STOCK too few'}, $meta))"
            assert_error "STOCK too few script: *" { r eval $raise 0 }
            assert_error "ERR unknown error*" { r eval "error(setmetatable({}, $meta))" 0 }
            r function load replace "#!lua name=raises\nredis.register_function('raises', function() $raise end)"
            assert_error "STOCK too few script: *" { r fcall raises 0 }
        } {} {torc}
    }

    test "An error object may inherit its text, also in a cycle" {
        assert_error "STOCK inherited*" { r eval {error(setmetatable({}, {__index = {err = 'STOCK inherited'}}))} 0 }
        assert_error "ERR unknown error*" { r eval {local t = {} t.__index = t error(setmetatable(t, t))} 0 }
        assert_error "ERR unknown error*" { r eval {error(_G)} 0 }
    } {} {torc}

    foreach {kind text} {
        "an error handler"      {xpcall(function() while true do end end, function() while true do end end)}
        "a reply without end"   {local t = {} for i = 1, 60 do t = {t, t} end return t}
        "a method of strings"   {getmetatable('').__index.find(('a'):rep(200), ('a*'):rep(30) .. 'b')}
        "a sort of long strings" {local s, t = ('x'):rep(2^24), {} for i = 1, 20000 do t[i] = s end table.sort(t)}
        "a far insertion"       {table.insert({}, -2^31 + 1, 1)}
    } {
        test "SCRIPT KILL stops $kind" {
            r config set busy-reply-threshold 10
            set rd [redis_deferring_client]
            $rd eval $text 0
            wait_for_condition 500 10 {![catch {r script kill}]} else { fail "the script cannot be killed" }
            assert_error "*Script killed by user*" { $rd read }
            $rd close
            r config set busy-reply-threshold 5000
        } {OK} {torc}
    }

    test "A reply counts against the script's memory limit" {
        r config set maxmemory 20mb
        assert_error "*reply exceeds its memory limit*" {
            r eval {local t = {('x'):rep(100000)} for i = 1, 60 do t = {t, t} end return t} 0
        }
        r config set maxmemory 0
    } {OK} {torc}

    # With quadratic time, each of these would take minutes.
    test "Repetitive text is compiled or rejected in linear time" {
        assert_error "*'<eof>' expected*" { r script load [string repeat "return a " 200000] }
        assert_error "*too long*" { r script load "return [string repeat {a and } 1000000] a" }
        assert_error "*too long*" { r script load "if a then [string repeat {elseif a then } 1000000] end" }
        assert_error "*too long*" { r script load [string repeat "goto a " 60000] }
    } {} {torc}

    test "Thousands of libraries are loaded, replaced and deleted in linear time" {
        r function flush
        set rd [redis_deferring_client]
        foreach {from value} {0 1 2500 2} {
            for {set i $from} {$i < 5000} {incr i} {
                $rd function load replace "#!lua name=l$i\nredis.register_function('f$i', function() return $value end)"
            }
            for {set i $from} {$i < 5000} {incr i} { assert_equal l$i [$rd read] }
        }
        $rd close
        r function delete l7
        r function restore [r function dump] flush
        assert_error "*not found*" { r fcall f7 0 }
        set results [list [llength [r function list]] [r fcall f8 0] [r fcall f4999 0]]
        r function flush
        set results
    } {4999 1 2}

    test "CVE-2024-46981: nothing runs when garbage is collected" {
        r eval {
            for i = 1, 1000 do
                local t = setmetatable({}, {__gc = function() redis.call('set', 'collected', 1) end})
                coroutine.wrap(function() t = nil coroutine.yield() end)()
            end
            collectgarbage('collect')
            collectgarbage('stop')
            return 1
        } 0
        assert_error "*nonexistent global variable 'newproxy'*" { r eval {return newproxy(true)} 0 }
        r script flush
        r exists collected
    } {0}

    test "CVE-2025-49844: a script that is collected while it is compiled" {
        r eval {
            for i = 1, 200 do
                local text = string.rep('local x = "' .. i .. string.rep('y', 1000) .. '" ', 20)
                loadstring(text, string.rep('name', 1000) .. i)
                collectgarbage('step', 1000)
            end
            return 'compiled'
        } 0
    } {compiled}

    test "A script's memory is limited, and is freed afterwards" {
        r config set maxmemory 20mb
        r config set maxmemory-policy noeviction
        assert_error "ERR *not enough memory*" { r eval {local t = {} for i = 1, 1e9 do t[i] = i .. 'x' end} 0 }
        assert_lessthan [s used_memory_lua] 8000000 ;# of the 36 MB that it may use
        r config set maxmemory 0
        r eval {return 'well'} 0
    } {well} {torc}

    test "The garbage of a script does not count towards maxmemory" {
        set script {local t = {} for i = 1, ARGV[1] do t[i] = i .. 'x' end return #table.concat(t)}
        foreach count {10000 200000} {
            r script flush
            r eval_ro $script 0 1
            r config set maxmemory [expr {[s used_memory] + 200000}]
            r eval_ro $script 0 $count
            assert_equal OK [r set after-garbage 1]
            r config set maxmemory 0
        }
    } {} {torc}

    test "Garbage that is freed while scripts load is no longer exempt" {
        # The idle server may collect it before the first load.
        for {set i 0; set tries 0} {$i == 0} {incr tries} {
            assert_lessthan $tries 100
            r script flush
            set before [s mem_not_counted_for_evict]
            r eval_ro {local t = {} for i = 1, 10000 do t[i] = i .. 'x' end} 0
            set exempt [expr {[s mem_not_counted_for_evict] - $before}]
            for {} {[s mem_not_counted_for_evict] - $before > $exempt / 2} {incr i} {
                assert_lessthan $i 2000
                catch {r script load "return '$i[string repeat x 4000]' and"}
            }
        }
    } {} {torc cold:measures}

    test "Data that a function keeps counts towards maxmemory once scripts pause" {
        r script flush
        r function flush sync
        set before [s mem_not_counted_for_evict]
        r function load {#!lua name=keeper
            local kept = {}
            redis.register_function('keep', function(keys, args)
                kept[#kept + 1] = string.rep('x', args[1]) .. #kept
                return #kept
            end)
        }
        r fcall keep 0 20000000
        r fcall keep 0 4000000
        wait_for_condition 300 100 {[s mem_not_counted_for_evict] - $before <= 1 << 20} else {
            fail "The data stays exempt"
        }
        assert_equal 3 [r fcall keep 0 1]
        r function flush sync
    } {OK} {torc}

    test "Thousands of different scripts do not grow memory" {
        set rd [redis_deferring_client]
        foreach round {1 2} {
            for {set i 0} {$i < 3000} {incr i} { $rd eval "return $round$i" 0 }
            for {set i 0} {$i < 3000} {incr i} { $rd read }
            lappend used [s used_memory_vm_total]
        }
        $rd close
        assert_equal 500 [s number_of_cached_scripts]
        assert_morethan [s evicted_scripts] 0
        assert_lessthan [lindex $used 1] [expr {[lindex $used 0] * 3 / 2}]
    } {} {torc}

    test "Scripts from SCRIPT LOAD are not evicted" {
        set digest [r script load {return 'kept'}]
        for {set i 0} {$i < 600} {incr i} { r eval "return -$i" 0 }
        r evalsha $digest 0
    } {kept}
}
