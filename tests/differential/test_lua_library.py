"""Generated calls of Lua's library give the results and errors of Redis 7.2. A script makes the calls, from a seed."""
import pytest

SEEDS = range(1, 4)
SCRIPT = r"""
local random, lines = math.random, {}
math.randomseed(ARGV[1])
local function pick(...) return (select(random(select('#', ...)), ...)) end
local function some(most, make) local t = {} for i = 1, random(0, most) do t[i] = make() end return table.concat(t) end
local function byte() return string.char(random(0, 255)) end
local function sign() return pick('%', '[', ']', '^', '$', '-', '(', ')', '*', '+', '?', 'a', 'b', '1', '\0', byte()) end
local function subject() return some(12, function() return pick('a', 'a', 'b', ' ', '1', '(', ')', sign()) end) end
local function class() return '%' .. string.char(pick(64, 96) + random(26)) end
local function set() return pick('[', '[^') .. some(5, function() return pick('a', '-', '%', sign(), class()) end) .. ']' end
local function item()
    local kind = random(10)
    if kind <= 2 then return '(' .. some(3, item) .. ')' end
    if kind == 3 then return pick(sign(), sign(), '%1', '%' .. random(0, 3), '%b()', '%baa', '%f' .. set()) end
    return pick('a', 'b', 'ab', '.', '.', '%w', class(), set()) .. pick('', '', '*', '+', '-', '?')
end
local function pattern() return pick('', '', '', '^') .. some(5, item) .. pick('', '', '', '$') end
local function position() return pick(nil, random(-14, 14), random(-3, 3), random(-9, 9) / 2, pick(2^40, -2^40, 2^32 + 1)) end
local function show(...)
    local t = {...}
    for i = 1, select('#', ...) do
        local kind = type(t[i])
        t[i] = kind == 'string' and ('%q'):format(t[i]) or (kind == 'table' or kind == 'function') and kind or tostring(t[i])
    end
    return table.concat(t, ', ')
end
local function replacement()
    return pick(show, {a = 'x', b = false, [' '] = {}, 7}, some(3, function() return pick('x', '%', '%0', '%1', '%2') end))
end
local function all(s, p) local t = {} for a, b in s:gmatch(p) do t[#t + 1] = show(a, b) end return unpack(t) end
local function on_list(f, ...) local t = {1, 2, 3, 4, [0] = 0} return show(f(t, ...)), unpack(t, -15, 15) end
local bytes = '' for i = 0, 255 do bytes = bytes .. string.char(i) end
local function try(f, ...)
    lines[#lines + 1] = show(...) .. ' -> ' .. show(pcall(function(...) return show(f(...)) .. '' end, ...))
end
for _ = 1, 2000 do try(CALL) end
return lines
"""
CALLS = {
    "find": "string.find, subject(), pattern(), position(), random(9) == 1",
    "match": "string.match, subject(), pattern(), position()",
    "gmatch": "all, subject(), pattern()",
    "gsub": "string.gsub, subject(), pattern(), replacement(), pick(nil, nil, random(-1, 3))",
    "malformed": "pick(string.find, string.match, all), some(6, sign), some(6, sign)",
    "sets": "function(p) return (bytes:gsub(p, '')) end, pick(class(), set())",
    "long": "string.find, ('a'):rep(random(70)) .. subject(), pick('a', '(a)'):rep(random(28, 36)) .. sign()",
    "positions": "pick(string.sub, string.byte), subject(), position(), position()",
    "format": "string.format, '%' .. some(7, function() return pick('-', '+', ' ', '#', '0', '0', '1', '.') end) .. pick('d', 'f'), 7",
    "lists": "on_list, pick(table.insert, table.remove), unpack({position(), 8, 9}, 1, random(0, 3))",
    "tohex": "bit.tohex, unpack({random(-1e9, 1e9) * 5, random(-10, 10)}, 1, random(0, 2))",
    "random": "random, unpack({random(-9, 9), pick(random(-9, 9), 1e9), 1}, 1, random(0, 3))",
}


@pytest.mark.parametrize("name", CALLS)
def test_results_are_those_of_redis(sandbox, redis7, name):
    script = SCRIPT.replace("CALL", CALLS[name])
    torc, redis = sandbox.server().connect(), sandbox.server(program=redis7.server).connect()
    for seed in SEEDS:
        found, expected = torc.run("EVAL", script, 0, seed), redis.run("EVAL", script, 0, seed)
        assert len(found) == len(expected) == 2000
        assert [pair for pair in zip(found, expected) if pair[0] != pair[1]][:3] == [], "seed %d" % seed
