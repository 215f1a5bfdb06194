/* Generates scripts from a small grammar: some statements and a return value.
 *
 * Intended differences (tests/differences.tsv) are avoided: table iteration order, so no table has more than
 * one string key; variable names in Lua's own error messages; time and randomness. */
#include "tests/differential/lua.h"
#include "common/base/sha1.h"
#include "tests/differential/values.h"
#include <string.h>

#define PICK(rng, list) ((list)[rng_below((rng), sizeof(list) / sizeof((list)[0]))])

/* From this depth on no commands are called, because a command's error is a table with two keys. */
#define PLAIN 10

static void value(struct buf *out, struct rng *rng, int depth);

static void quoted(struct buf *out, struct rng *rng) {
    static const char *const texts[] = {"",
                                        "a",
                                        "hello world",
                                        "12",
                                        "-3.5",
                                        "0x10",
                                        "%d",
                                        "\\1\\0\\255",
                                        "\\n\\t",
                                        "{\\\"a\\\":1}",
                                        "[1,2,3]",
                                        "\\226\\130\\172",
                                        "a,b,,c",
                                        " x ",
                                        "a\\.b\\-\\/",
                                        "\\u0041\\d",
                                        "0b11",
                                        "1e",
                                        "-ff"};
    buf_printf(out, "\"%s\"", PICK(rng, texts));
}

static void number(struct buf *out, struct rng *rng) {
    static const char *const numbers[] = {"0",
                                          "1",
                                          "-1",
                                          "2",
                                          "7",
                                          "100",
                                          "255",
                                          "256",
                                          "65536",
                                          "2^31",
                                          "-2^31",
                                          "2^53",
                                          "0.5",
                                          "-1.25",
                                          "3.0",
                                          "1e3",
                                          "1e15",
                                          "0.1",
                                          "1/3",
                                          "123456",
                                          "-32769",
                                          "2^32 - 1",
                                          "1e-7",
                                          "4294967296",
                                          "9999999999",
                                          "1700000000000250",
                                          "1234567890123.25"};
    buf_printf(out, "(%s)", PICK(rng, numbers));
}

static void table(struct buf *out, struct rng *rng, int depth) {
    buf_append_char(out, '{');
    for (uint64_t n = rng_below(rng, 4); n > 0; n--) {
        value(out, rng, depth + 1);
        buf_append_char(out, ',');
    }
    buf_append_char(out, '}');
}

/* A table with a single key, so that its order is fixed. */
static void object(struct buf *out, struct rng *rng, int depth) {
    static const char *const names[] = {"a", "key", "ok", "err", "double", "[5]", "[\"x y\"]"};
    const char *name = PICK(rng, names);
    buf_printf(out, "{%s=", name);
    if (strcmp(name, "ok") == 0 || strcmp(name, "err") == 0)
        buf_append_str(out, "'MY text'");
    else if (strcmp(name, "double") == 0)
        buf_append_str(out, "-2.5"); /* Redis before 7.2 prints other values with excess digits */
    else
        value(out, rng, depth + 1);
    buf_append_char(out, '}');
}

/* Commands on dedicated keys, whose replies have a defined order. */
static void command(struct buf *out, struct rng *rng) {
    static const char *const commands[] = {
        "'set',K,V",
        "'get',K",
        "'incr',K",
        "'incrby',K,N",
        "'append',K,V",
        "'strlen',K",
        "'getrange',K,0,N",
        "'rpush',L,V,N",
        "'lpush',L,N,N",
        "'lrange',L,0,-1",
        "'lpop',L",
        "'llen',L",
        "'hset',H,'f',V",
        "'hget',H,'f'",
        "'hincrby',H,'n',N",
        "'hlen',H",
        "'zadd',Z,N,'m'",
        "'zrange',Z,0,-1",
        "'zcard',Z",
        "'del',K",
        "'exists',K,L,H",
        "'type',K",
        "'ping'",
        "'echo',V",
        "'lrange',K,0,-1",
        "'nosuch'",
        "'get'",
        "'multi'",
        "'set',K",
        "'mget',K,K",
        "'setrange',K,3,V",
        "'incrbyfloat',K,N",
        "'rpop',L",
        "'lindex',L,N",
        "'sort',L,'alpha'",
    };
    const char *text = PICK(rng, commands);
    buf_printf(out, "redis.%s(", chance(rng, 4) ? "call" : "pcall");
    for (; *text; text++) {
        bool alone = text[1] == 0 || text[1] == ',';
        switch (alone ? *text : 0) {
        case 'K': buf_printf(out, "'script%u'", (unsigned)rng_below(rng, 3)); break;
        case 'L': buf_printf(out, "'scriptlist%u'", (unsigned)rng_below(rng, 2)); break;
        case 'H': buf_append_str(out, "'scripthash'"); break;
        case 'Z': buf_append_str(out, "'scriptzset'"); break;
        case 'V': quoted(out, rng); break;
        case 'N': buf_printf(out, "%d", (int)rng_below(rng, 20) - 5); break;
        default: buf_append_char(out, *text);
        }
    }
    buf_append_char(out, ')');
}

/* Library calls, possibly with invalid arguments. Their error texts are the same on both servers. */
static void library(struct buf *out, struct rng *rng, int depth) {
    static const char *const calls[] = {
        "cjson.encode(V)",
        "cjson.decode(cjson.encode(V))",
        "cjson.decode(S)",
        "cmsgpack.pack(V)",
        "cmsgpack.unpack(cmsgpack.pack(V))",
        "struct.pack('>i4',N)",
        "struct.pack('<h',N)",
        "struct.pack('s',S)",
        "struct.pack('>d',N)",
        "struct.unpack('>i4',struct.pack('>i4',N))",
        "struct.size('!4bhi')",
        "string.rep(S,3,'')",
        "string.sub(S,-3,4)",
        "string.upper(S)",
        "string.format('%5.2f|%d|%s',1.5,7,'text')",
        "string.gsub(S,'%w','<%0>')",
        "string.match(S,'(%w)(.-)$')",
        "string.find(S,'[%s,]')",
        "string.byte(S)",
        "string.reverse(S)",
        "table.concat({1,S,2},'-')",
        "tostring(N)",
        "tonumber(S)",
        "bit.band(N,255)",
        "bit.tohex(N)",
        "bit.lshift(N,3)",
        "math.floor(N)",
        "math.max(N,N)",
        "redis.sha1hex(S)",
        "redis.error_reply(S)",
        "redis.status_reply('fine')",
        "#S",
        "type(V)",
        "select('#',V,V)",
        "unpack({V,V})",
        "#{V,V,V}",
        "#{V,nil,V,ARGV[9],V}",
        "#{V,unpack({V,nil,V})}",
        "(function(...) return select('#',unpack({...})) end)(V,nil,V)",
        "(function(a,...) return {arg.n,#arg,arg[2]} end)(V,V,V,V)",
        "(function(...) return {type(arg),...} end)(V)",
        "string.sub(S,N,N)",
        "{string.byte(S,1,N)}",
        "string.gfind(S,'%w+')()",
        "string.format('%s|%x|%s',N,N,S)",
        "tostring(tonumber(S,16))",
        "tostring(math.log(100,N))",
        "type(next(bit))",
        "{xpcall(function(...) return select('#',...) end,type,V)}",
        "redis.call('echo',math.floor(N))",
    };
    const char *text = PICK(rng, calls);
    for (char before = 0; *text; before = *text++) {
        bool alone = !(before >= 'a' && before <= 'z') && !(text[1] >= 'a' && text[1] <= 'z');
        switch (alone && before != '%' ? *text : 0) {
        case 'V': value(out, rng, PLAIN); break;
        case 'S': quoted(out, rng); break;
        case 'N': number(out, rng); break;
        default: buf_append_char(out, *text);
        }
    }
}

static void value(struct buf *out, struct rng *rng, int depth) {
    static const char *const words[] = {"true",  "false",      "nil",         "KEYS[1]",       "ARGV[1]",
                                        "#ARGV", "cjson.null", "{map={k=1}}", "{set={k=true}}"};
    switch (rng_below(rng, depth >= PLAIN ? (depth > PLAIN + 2 ? 3 : 5) : depth > 3 ? 3 : 9)) {
    case 0: quoted(out, rng); break;
    case 1: number(out, rng); break;
    case 2: buf_append_str(out, PICK(rng, words)); break;
    case 3: table(out, rng, depth); break;
    case 4: object(out, rng, depth); break;
    case 5: library(out, rng, depth); break;
    case 6: buf_append_str(out, "x"); break;
    default: command(out, rng);
    }
}

static void statement(struct buf *out, struct rng *rng) {
    switch (rng_below(rng, 6)) {
    case 0:
        buf_append_str(out, "x = ");
        value(out, rng, 1);
        buf_append_str(out, "\n");
        break;
    case 1:
        buf_append_str(out, "for i = 1, 3 do x = ");
        command(out, rng);
        buf_append_str(out, " end\n");
        break;
    case 2:
        buf_append_str(out, "if x then ");
        command(out, rng);
        buf_append_str(out, " end\n");
        break;
    case 3: buf_append_str(out, chance(rng, 4) ? "redis.setresp(3)\n" : "redis.setresp(2)\n"); break;
    default: command(out, rng); buf_append_str(out, "\n");
    }
}

/* `last` is the text before the final value. It varies because LuaJIT loses the line number of a tail
 * call. */
static void body(struct buf *out, struct rng *rng, const char *last) {
    buf_append_str(out, "local x = 1\n");
    for (uint64_t n = rng_below(rng, 4); n > 0; n--)
        statement(out, rng);
    buf_append_str(out, last);
    value(out, rng, 0);
}

static const char *const known[] = {"return 1", "return {KEYS,ARGV}", "return redis.call('get',KEYS[1])"};

static void value_script(struct args *a, struct rng *rng) {
    if (chance(rng, 4)) { /* a fixed script, so that EVALSHA finds some digests */
        args_add_str(a, PICK(rng, known));
        return;
    }
    static const char *const first_lines[] = {"#!lua flags=no-writes\n", "#!lua\n",
                                              "#!lua flags=allow-oom,x\n", "#!lua x=y\n", "#!perl\n"};
    struct buf out = {0};
    if (chance(rng, 20)) buf_append_str(&out, PICK(rng, first_lines));
    body(&out, rng, "return ");
    args_add(a, out.ptr, out.len);
    buf_deinit(&out);
}

static void value_digest(struct args *a, struct rng *rng) {
    char hex[SHA1_HEX_CHARS + 1];
    sha1_hex(slice_of(PICK(rng, known)), hex);
    if (chance(rng, 6)) hex[rng_below(rng, SHA1_HEX_CHARS)] = 'x';
    args_add_str(a, hex);
}

static void value_library(struct args *a, struct rng *rng) {
    struct buf out = {0};
    buf_printf(&out, "#!lua name=lib%u\n", (unsigned)rng_below(rng, 4));
    bool reads = chance(rng, 3);
    unsigned name = (unsigned)rng_below(rng, 6);
    if (reads)
        buf_printf(&out,
                   "redis.register_function{function_name='f%u', flags={'no-writes'}, "
                   "callback=function(KEYS, ARGV)\n",
                   name);
    else
        buf_printf(&out, "redis.register_function('f%u', function(KEYS, ARGV)\n", name);
    body(&out, rng, "x = ");
    buf_append_str(&out, "\nreturn x");
    /* Only one function, since their listing order is undefined. */
    buf_append_str(&out, reads ? "\nend}\n" : "\nend)\n");
    args_add(a, out.ptr, out.len);
    buf_deinit(&out);
}

void declare_script_keys(struct args *a) {
    a->argc = 2;
    args_add_line(a, "7 script0 script1 script2 scriptlist0 scriptlist1 scripthash scriptzset argument");
}

bool value_of_script(struct args *a, struct rng *rng, const char *name) {
    if (strcmp(name, "script") == 0)
        value_script(a, rng);
    else if (strcmp(name, "sha1") == 0)
        value_digest(a, rng);
    else if (strcmp(name, "function-code") == 0)
        value_library(a, rng);
    else if (strcmp(name, "function") == 0)
        args_addf(a, "%c%u", chance(rng, 8) ? 'F' : 'f', (unsigned)rng_below(rng, 7));
    else if (strcmp(name, "library-name") == 0)
        args_addf(a, "lib%u", (unsigned)rng_below(rng, 5));
    else
        return false;
    return true;
}
