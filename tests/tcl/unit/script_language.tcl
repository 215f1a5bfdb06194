# Where LuaJIT differs from Lua 5.1, scripts get the results that Redis 7.2 gives.

start_server {tags {scripting}} {
    foreach {name text answer} {
        "arg holds the further arguments"           {local function f(a, ...) return {arg.n, #arg, arg[3]} end return f(0, 1, nil, 3)}  {3 3 3}
        "arg reaches inner functions"               {local function f(...) return function() return arg[1] end end return f(5)()}       5
        "arg is nil where the dots are used"        {local arg = 1 local function f(...) return type(arg), ... end return f()}          nil
        "arg in loaded text"                        {return loadstring('local function f(...) return arg.n end return f(1, 2)')()}      2
        "unknown escapes"                           {return 'a\.b\-c\/\u0041\xg'}                                                       a.b-c/u0041xg
        "values after nil in the dots"              {local function f(...) return select('#', unpack({...})) end return f(1, nil, 3)}   3
        "values after nil in results"               {local function f() return nil, 2 end return #{0, f()}}                             3
        "values after nil among constants"          {return {#{1, nil, 3}, #{'a', ARGV[9], 'c'}, #{false, ARGV[9], 1 == 2}}}            {3 3 3}
        "positions beyond 32 bits"                  {return {('hello'):sub(2, 9999999999), ('ab'):byte(1, 2^40)}}                       {ello 97 98}
        "table.foreach"                             {return table.foreach({k = 'v'}, function(k, v) return k .. v end)}                 kv
        "string.gfind"                              {return string.gfind('ab cd', '%a+')()}                                             ab
        "a tie is rounded to even"                  {return {tostring(1700000000000250), ('%s'):format(1234567890123.25)}}              {1.7000000000002e+15 1234567890123.2}
        "math.log takes no base"                    {return math.floor(math.log(100, 10))}                                              4
        "tonumber reads what C reads"               {return {type(tonumber('0b11')), tostring(tonumber('-1', 16)), tonumber(' 0x10 ')}} {nil 1.844674407371e+19 16}
        "unsigned formats"                          {return string.format('%x', 2^63 + 2^62)}                                           c000000000000000
        "NUL ends patterns and short strings"       {return {#string.format('%s', 'a\0b'), string.match('ab', 'a\0x')}}                 {1 a}
        "next sees into libraries"                  {local n = 0 for _ in next, bit do n = n + 1 end return n}                          12
        "the methods of strings are the library"    {return getmetatable('').__index == string}                                         1
        "xpcall passes no arguments"                {return {xpcall(function(...) return select('#', ...) end, error, 1)}}              {1 0}
        "xpcall with a handler that fails"          {return select(2, xpcall(error, error))}                                            {error in error handling}
        "numbers as arguments"                      {return {redis.call('echo', 0 * -1), redis.call('echo', 1e17)}}                     {0 100000000000000000}
    } {
        test $name { assert_equal $answer [r eval $text 0] }
    }

    test "Functions get the same language" {
        r function load replace "#!lua name=language
            local function count(...) return arg.n + #{1, nil, 3} end
            local at_load = count('\\.')
            redis.register_function('language', function() return {at_load, count(nil, nil)} end)"
        r fcall language 0
    } {4 5}

    test "Thousands of arguments pass through nested vararg calls" {
        set nest {
            local object, values = {}, {}
            for i = 1, 7000 do values[i] = i end
            function object:nest(depth, last, ...)
                if depth == 0 then return last(...) end
                return select(1, self:nest(depth - 1, last, ...))
            end}
        assert_equal {7001 7000} [r eval "$nest
            local function same(...) return ... end
            return {select('#', object:nest(40, same, nil, unpack(values))), (select(7000, object:nest(10, same, unpack(values))))}" 0]
        assert_equal 7000 [r eval "$nest return object:nest(10, redis.call, 'rpush', KEYS\[1\], unpack(values))" 1 many]
        assert_error {WRONGTYPE*} {r eval "$nest return object:nest(10, redis.call, 'sadd', KEYS\[1\], unpack(values))" 1 many}
        assert_equal 7 [r eval "$nest return select(2, pcall(object.nest, object, 10, function() error({code = 7}) end, unpack(values))).code" 0]
    }

    test "A recursion takes one of a thousand arguments in each call" {
        r eval {
            local function sum(first, ...) return first and first + sum(...) or 0 end
            return sum(unpack(ARGV))} 0 {*}[lrepeat 1000 2]
    } 2000

    test "An endless recursion with many arguments overflows the stack" {
        assert_error {*stack overflow*} {r eval {local function f(...) return 1 + f(...) end return f(unpack({}, 1, 70))} 0}
    }

    test "A coroutine yields from a deep call with many arguments" {
        r eval {
            local function nest(depth, ...) return depth == 0 and coroutine.yield(select('#', ...)) or (nest(depth - 1, ...)) end
            return coroutine.wrap(nest)(40, unpack(ARGV))} 0 {*}[lrepeat 1000 2]
    } 1000

    test "Errors keep their line in rewritten code" {
        assert_error "*user_script:4: late*" { r eval "local function f(...)\nreturn {'\\.',\narg, tostring(1)} end\nerror('late')" 0 }
    }

    test "The functions for environments are missing, which is an error" {
        foreach name {getfenv setfenv newproxy} {
            assert_error "*nonexistent global variable '$name'*" { r eval "return ${name}(1)" 0 }
        }
    } {} {torc}

    test "The extensions of LuaJIT work" {
        r eval {goto last do return 0 end ::last:: return {'\x41\z  b', 0b11, tostring(1LL), tonumber(2LL)}} 0
    } {Ab 3 1LL 2} {torc}
}

start_server {tags {scripting torc}} {
    test "The table server is the table redis, in scripts and in functions" {
        assert_equal {1 torc PONG} [r eval {return {server == redis, server.SERVER_NAME, server.call('ping')}} 0]
        assert_error {*readonly table*} {r eval {server.call = nil} 0}
        r function load "#!lua name=both\nserver.register_function('pong', function() return server.call('ping') end)"
        r fcall pong 0
    } {PONG}

    test "cjson can keep empty arrays apart from empty objects" {
        set replies [r eval {
            local json, text = cjson.new(), '[[],{},[[],1]]'
            local before = json.encode(json.decode(text))
            json.decode_array_with_array_mt(true)
            local mark = getmetatable(json.decode('[]'))
            return {before, json.encode(json.decode(text)), tostring(mark.__is_cjson_array),
                    tostring(pcall(function() mark.x = 1 end)), cjson.encode(setmetatable({}, {__is_cjson_array = true}))}
        } 0]
        assert_equal [list {[{},{},[{},1]]} {[[],{},[[],1]]} true false {[]}] $replies
    }
}
