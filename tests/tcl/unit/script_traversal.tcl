# pairs, next and table.foreach: every key once, and one order for equal contents.

# Each test runs for a table without a metatable, and for one with a metatable.
proc eval_with_tables {name body answer {tags {}}} {
    set helpers {
        local function keys_of(t) local all = {} for k in pairs(t) do all[#all + 1] = tostring(k) end return table.concat(all, ' ') end
    }
    foreach {kind table} {"" {{}} " (with a metatable)" {setmetatable({}, {})}} {
        test $name$kind { r eval "local function new() return $table end $helpers $body" 0 } $answer $tags
    }
}

start_server {tags {scripting}} {
    test "Equal JSON gives one order after its strings were collected" {
        set script {local all = {} for k in pairs(cjson.decode(ARGV[1])) do all[#all + 1] = k end return all}
        set json {{"tenant":1,"category":1,"active":1,"status":1,"language":1,"site":1}}
        set first [r eval $script 0 $json]
        for {set i 0} {$i < 20} {incr i} {
            r eval {collectgarbage()} 0
            assert_equal $first [r eval $script 0 $json]
        }
    }

    eval_with_tables "Numbers come first, then strings by their bytes, then booleans" {
        local t = new()
        for _, k in ipairs({true, 'b', 10, 'ab', false, 2, 'a', -1, 'B', 1, 1.5, 0}) do t[k] = 1 end
        return keys_of(t)
    } {-1 0 1 1.5 2 10 B a ab b false true} torc

    eval_with_tables "next and table.foreach have the order of pairs" {
        local t, by_next, by_foreach = new(), {}, {}
        for i = 1, 50 do t['k' .. i], t[i * i] = i, i end
        for k in next, t do by_next[#by_next + 1] = k end
        table.foreach(t, function(k) by_foreach[#by_foreach + 1] = k end)
        return {#by_next, table.concat(by_next, ' ') == keys_of(t), table.concat(by_foreach, ' ') == keys_of(t)}
    } {100 1 1}

    eval_with_tables "A list that was filled backwards is visited in ascending order" {
        local t = new()
        for i = 7, 1, -1 do t[i] = i end
        return keys_of(t)
    } {1 2 3 4 5 6 7} torc

    eval_with_tables "Fields can be cleared and changed during nested traversals" {
        local t, visits, inner = new(), 0, 0
        for i = 1, 40 do t['k' .. i] = i end
        for k, v in pairs(t) do
            t[k], t['k' .. (41 - v)] = nil, nil
            collectgarbage()
            for other, value in pairs(t) do t[other], inner = value, inner + 1 end
            visits = visits + 1
        end
        return {visits, inner, next(t) == nil}
    } {20 380 1}

    eval_with_tables "Keys that are added after a traversal are visited by the next one" {
        local function count(t) local n = 0 for _ in pairs(t) do n = n + 1 end return n end
        local function holey() local t = new() t.x, t.y = 1, 1 for i = 1, 8 do t[i] = i end t[3] = nil count(t) return t end
        local a, b, c, d, e = holey(), holey(), holey(), holey(), holey()
        a.z = 1
        rawset(b, 'z', 1)
        table.insert(c, 1, 0)
        table.remove(d, 1)
        table.sort(e, function(x, y) return (x or 0) < (y or 0) end)
        return {count(a), count(b), count(c), count(d), count(e)}
    } {10 10 10 8 9}

    eval_with_tables "A sort whose comparison traverses the table loses no key" {
        local t = new()
        for i = 1, 8 do t[i] = i end
        t[3], t[true] = nil, 1
        table.sort(t, function(a, b) keys_of(t) pcall(cmsgpack.pack, t) return (a or 0) < (b or 0) end)
        return {keys_of(t), #cmsgpack.pack(t)}
    } {{2 3 4 5 6 7 8 true} 17} torc

    eval_with_tables "A loop can ask whether its table is empty, and a later loop sees new keys" {
        local t, visits = new(), 0
        for i = 1, 300 do t['k' .. i] = i end
        for k in pairs(t) do
            t[k], visits = nil, visits + 1
            if not next(t) or visits == 298 then break end
        end
        next(t, (next(t)))
        t.z = 1
        return {visits, keys_of(t):find('z') ~= nil}
    } {298 1}

    eval_with_tables "A loop that adds a key for each key ends" {
        local t, visits = new(), 0
        for i = 1, getmetatable(t) and 30 or 100 do t['k' .. i] = i end
        for k, v in pairs(t) do
            t[k .. '_copy'], visits = v, visits + 1
            if visits == 1000 then break end
        end
        return visits <= 101
    } 1 torc

    eval_with_tables "A loop that renames its keys ends, although another traversal runs inside it" {
        local t, visits = new(), 0
        for i = 1, 30 do t[i + 0.5] = i end
        for k, v in pairs(t) do
            t[k], t[k + 100], visits = nil, v, visits + 1
            if not next(t) or keys_of(t) == '' or visits == 1000 then break end
        end
        return visits
    } 30 torc

    test "Many keys with long common prefixes, and numbers that are close, are sorted" {
        r eval {
            local t, previous, count = {}, -math.huge, 0
            for i = 1, 999 do t['user:' .. i % 3 .. ':last-seen:' .. i], t[1 + i * 2 ^ -52], t[-i] = 1, 1, 1 end
            t['user:'], t['user:\0'], t['user:\255'] = 1, 1, 1
            for k in pairs(t) do
                assert(count == 1998 or previous < k)
                previous, count = k, count + 1
            end
            return count} 0
    } 3000 torc

    eval_with_tables "Random changes between partial traversals keep the order" {
        math.randomseed(1)
        local t, present = new(), {}
        local function name(i) return i <= 60 and i or ('k%03d'):format(i) end
        for round = 1, 1000 do
            for _ = 1, math.random(0, 4) do
                local i = math.random(200)
                if getmetatable(t) then i = 45 + i % 30 end
                present[i] = math.random(1000) > round and round or nil
                if i % 3 == 0 then rawset(t, name(i), present[i]) else t[name(i)] = present[i] end
            end
            local steps, k, v = math.random(2) == 1 and math.random(3) or 200
            for i = 1, 201 do
                if steps > 0 and (present[i] or i == 201) then
                    k, v = next(t, k)
                    if k ~= (present[i] and name(i)) or v ~= present[i] then return {round, i, tostring(k)} end
                    steps = steps - 1
                end
            end
        end
        return 'same'
    } {same} torc

    eval_with_tables "Tables and functions can be keys" {
        local t, sum = new(), 0
        t[{}], t[t], t[keys_of], t[cjson.null], t.x = 1, 2, 4, 8, 16
        for _, v in pairs(t) do sum = sum + v end
        return sum
    } 31

    eval_with_tables "next refuses a key that the table never had" {
        local t = new()
        t.a, t.c = 1, 1
        keys_of(t)
        return select(2, pcall(next, t, 'b'))
    } {*invalid key to 'next'}

    test "An array and a small table are recognised, and get no index" {
        r eval {
            local function bytes(t)
                collectgarbage()
                local before = collectgarbage('count')
                for _ in pairs(t) do end
                return (collectgarbage('count') - before) * 1024
            end
            bytes({1, a = 1})
            return {bytes({1, 2}), 2 * bytes({a = 1, b = 2}) < bytes({1, a = 1})}} 0
    } {0 1} torc

    eval_with_tables "Tables of strings have one order at each size" {
        local t, sorted = new(), {}
        for i = 1, getmetatable(t) and 64 or 80 do
            local key = ({'', '\0', '\0a', '\255', 'k', 'k\0'})[i] or 'k' .. i * 37 % 101
            t[key], sorted[i] = i, key
            table.sort(sorted)
            if keys_of(t) ~= table.concat(sorted, ' ') or next(t) ~= sorted[1] then return i end
        end
        return 'same'
    } {same} torc

    test "A loop that renames each key visits it once" {
        r eval {local t = {a = 1, b = 2, c = 3} for k, v in pairs(t) do t[k], t['z' .. k] = nil, v end return {t.za, t.zb, t.zc}} 0
    } {1 2 3} torc

    test "The iterator of pairs takes any table and any key, as next does" {
        assert_error {*bad argument #1*} {r eval {return pairs({a = 1})()} 0}
        r eval {
            local t = {a = 1, b = 2, c = 3}
            local f = pairs(t)
            return {f(t), f(t, nil), f(t, nil), f(t, 'b'), f(t, 'a'), f({x = 1}, nil), type(f(t, 'c')), type(f(t, 'b', 0))}} 0
    } {a a a c b x nil string} torc

    test "A traversal leaves no trace on its table" {
        assert_equal {nil 7} [r eval {
            local t = {0, a = 1}
            for _ in pairs(t) do end
            return {type(getmetatable(t)), setmetatable(t, {__index = {b = 7}}).b}} 0]
        assert_error {*user_script:1: table index is nil*} {r eval {local t = {0, a = 1} pairs(t) t[nil] = 1} 0}
        assert_error {*user_script:1: table index is NaN*} {r eval {local t = {0, a = 1} pairs(t) t[0/0] = 1} 0}
    }

    test "A traversed weak table loses its keys" {
        r eval {
            local t, kept = setmetatable({}, {__mode = 'k'}), {{}, {}}
            local function fill() t[kept[1]], t[kept[2]] = 1, 2 for _ in pairs(t) do end end
            fill()
            kept[1], kept[2] = nil, nil
            collectgarbage()
            return next(t) == nil} 0
    } 1

    test "Maps and sets in a reply have the order of pairs" {
        r eval {return {{map = {d = 1, b = 2, a = 3, c = 4}}, {set = {z = true, x = true, y = true}}}} 0
    } {{a 3 b 2 c 4 d 1} {x y z}} torc

    test "The encoders have one order for any size and any keys" {
        assert_equal "\x83\xa1a\x03\xc2\x02\xc3\x01" [r eval {return cmsgpack.pack({[true] = 1, [false] = 2, a = 3})} 0]
        r eval {local t = {} for i = 1, 70000 do t['k' .. i] = 1 end return cjson.encode(t):sub(1, 24)} 0
    } {?"k1":1,"k10":1,"k100":1} torc

    # With a search of the table in each step, each of these would take a minute of CPU.
    eval_with_tables "A loop with next is not quadratic" {
        local t, count, began = new(), 0, os.clock()
        for i = 1, 40000 do t['k' .. i] = i end
        local k = next(t)
        while k do count, t[k], k = count + 1, nil, next(t, k) end
        return {count, os.clock() - began < 10}
    } {40000 1} torc

    eval_with_tables "Asking a growing table whether it is empty is not quadratic" {
        local t, began = new(), os.clock()
        for i = 1, 40000 do
            t['k' .. i] = assert(i == 1 or next(t))
            for _ in pairs(t) do break end
        end
        return os.clock() - began < 10
    } 1 torc

    test "A large table that gets a metatable in its loop is still visited whole" {
        r eval {
            local t, sum = {}, 0
            for i = 1, 1000 do t['k' .. i] = i end
            for _, v in pairs(t) do sum = sum + v if v == 500 then setmetatable(t, {}) end end
            return sum} 0
    } 500500

    test "A large table that loses its metatable in its loop is still visited whole" {
        r eval {
            local t, sum = setmetatable({}, {}), 0
            for i = 1, 1000 do t['k' .. i] = i end
            for _, v in next, t do sum = sum + v if sum > 250000 then setmetatable(t, nil) end end
            return sum} 0
    } 500500

    test "A work list that takes its first key after each change is not quadratic" {
        r eval {
            local t, taken, began = {k1 = 1}, 0, os.clock()
            while next(t) do
                local k, i = next(t)
                t[k], taken = nil, taken + 1
                if i == 1 then for j = 2, 20001 do t['k' .. j] = j assert(next(t)) end end
                if i > 1 then t['a' .. i] = 0 end
            end
            return {taken, os.clock() - began < 10}} 0
    } {40001 1} torc
}
