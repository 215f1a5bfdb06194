-- Calls cjson, cmsgpack or struct with generated input, of which a part is damaged. Returns a line for each call.
-- ARGV: the subject, a seed, the number of rounds, and the most keys of a map that is encoded.
local state, keys_max, lines = tonumber(ARGV[2]), tonumber(ARGV[4]), {}

local function random(count)
    state = state * 48271 % 2147483647
    return state % count + 1
end
local function pick(list) return list[random(#list)] end
local function several(most, make, ...)
    local list = {}
    for i = 1, random(most + 1) - 1 do list[i] = make(...) end
    return list
end

local function show(value)
    if value == cjson.null then return 'null' end
    if type(value) == 'number' then return value ~= value and 'nan' or string.format('%.17g', value) end
    if type(value) == 'string' then return '<' .. value .. '>' end
    if type(value) == 'function' then return 'function' end
    if type(value) ~= 'table' then return tostring(value) end
    local entries = {}
    for key, item in pairs(value) do entries[#entries + 1] = show(key == 0 and 0 or key) .. '=' .. show(item) end
    table.sort(entries)
    return '{' .. table.concat(entries, ',') .. '}'
end
local function counted(...) return {count = select('#', ...), ...} end
local function try(library, name, ...)
    local results = counted(pcall(library[name], ...))
    lines[#lines + 1] = name .. show({...}) .. (results[1] and ' returns ' or ' raises ') .. show(results)
    return results[1] and results[2] or ''
end

local function byte() return string.char(pick{random(256), random(256), random(4)} - 1) end
local function text() return table.concat(several(8, byte)) .. ('x'):rep(random(9) > 1 and 0 or pick{28, 252, 1020}) end
local function number()
    return pick{1, -1} * pick{random(40) - 1, 2 ^ random(64) + random(3) - 2, 10 ^ random(16) - random(2) + 1, random(1e6) / pick{8, 7, 1e9}}
end
local function value(depth)
    local kind = random(depth > 0 and 7 or 3)
    if kind <= 3 then return pick{text(), text(), number(), number(), pick{true, false, cjson.null, pick{0, 1, 1 / 0, type}}} end
    if kind <= 5 then return several(depth == 1 and 18 or 3, value, depth - 1) end
    local map = {}
    for _ = 1, random(keys_max) do map[pick{text(), text(), random(14), random(9) / 2 - 2}] = value(depth - 1) end
    for _ = 1, random(20) == 1 and random(40) or 0 do map = pick{{map}, {a = map}} end
    return map
end
local function damaged(input, piece)
    local at = random(#input + 1)
    return input:sub(1, at - 1) .. pick{piece, piece, ''} .. (random(5) > 1 and input:sub(at + random(2) - 1) or '')
end

local SETTINGS = {'encode_sparse_array', 'encode_max_depth', 'decode_max_depth', 'encode_number_precision', 'encode_keep_buffer',
                  'encode_invalid_numbers', 'decode_invalid_numbers'}
local NUMERALS = {'-', '+', '0', '0', '1', '987654321', '.', 'e', 'E-', 'x', 'X', 'inf', 'NaN', 'inity', ' '}
local ESCAPES = {'\\ud83d', '\\uDE00', '\\udbff\\udfff', '\\u20ac', '\\u00e9', '\\u0000', '\\ue000', '\\u1', '\\n', '\\/', '\\', 'a'}
local TOKENS = {'[', ']', '{', '}', ',', ':', '"', '"a"', '{"a":1,"b":', 'true', 'false', 'null', 'nul', '1', '-', ' \t\r\n', '\0'}
local NUMBER_FIELDS = {'b', 'B', 'h', 'H', 'i', 'I', 'l', 'L', 'T', 'f', 'd', 'i3', 'I5', 'i6', 'i7', 'I0', 'I12', 'I32'}
local subjects = {}

function subjects.cjson()
    local json = cjson.new()
    for _ = 1, 3 do try(json, pick(SETTINGS), unpack(several(pick{1, 1, 4}, pick, {true, false, 'on', 'off', 'null', -1, 0, 2, 5, 15}))) end
    local encoded = try(json, 'encode', value(3))
    try(json, 'decode', encoded)
    try(json, 'decode', damaged(encoded, pick{byte(), pick(TOKENS)}))
    try(json, 'decode', table.concat(several(6, pick, TOKENS)))
    try(json, 'decode', '"' .. table.concat(several(4, pick, ESCAPES)) .. '"')
    json.decode_invalid_numbers(pick{true, false})
    try(json, 'decode', table.concat(several(5, pick, NUMERALS)))
    try(cjson, 'encode', {[pick{number() + 1, number() + 1, true}] = 1}) -- never -0: as a key, it is 0 in LuaJIT
end

function subjects.cmsgpack()
    local packed = try(cmsgpack, 'pack', unpack(several(3, value, 3)))
    try(cmsgpack, 'pack', {[value(2)] = value(1)})
    try(cmsgpack, 'unpack', packed)
    try(cmsgpack, 'unpack', damaged(packed, byte()):sub(1, 200))
    try(cmsgpack, 'unpack_one', packed, random(6) - 2)
    try(cmsgpack, 'unpack_limit', packed, random(5) - 2, random(4) - 2)
end

function subjects.struct()
    local format, values = pick{'<', '>', '!', '>!4'}, {}
    for i = 1, random(5) do
        local field = random(4) > 1 and {pick(NUMBER_FIELDS), number()} or {pick{'s', 'c', 'c3'}, text()}
        format, values[i] = format .. field[1] .. pick{'', '', '', ' ', 'x', '<', '>', '!2', '!16'}, field[2]
    end
    if random(4) == 1 then format = format .. pick{'Bc0', 'c1c0', 'q', '=', '!3', 'i33', 'c9999999999', 's', '\0b'} end
    local packed = try(struct, 'pack', format, unpack(values))
    try(struct, 'size', format)
    try(struct, 'unpack', format, packed)
    try(struct, 'unpack', format, table.concat(several(60, byte)), random(6) - 2)
    try(struct, 'unpack', 'bc0', try(struct, 'pack', 'bc0', random(8) - 2, text()))
end

for _ = 1, tonumber(ARGV[3]) do subjects[ARGV[1]]() end
return lines
