/* The `redis` table, through which scripts talk to the server. Its functions raise their errors, except for
 * those that build replies, which return the error as a reply. */
#include "server/script/run/lib_redis.h"
#include "common/base/sha1.h"
#include "common/base/version.h"
#include "server/keyspace/request/unit.h"
#include "server/script/run/convert.h"
#include "server/script/run/run.h"
#include <limits.h>
#include <math.h>

#define LOG_BYTES_MAX 1024 /* the log cuts longer lines */

/* --- commands --- */

static int redis_call(lua_State *L) {
    return run_command(L, true);
}
static int redis_pcall(lua_State *L) {
    return run_command(L, false);
}

/* --- replies --- */

static bool is_one_text(lua_State *L) {
    return lua_gettop(L) == 1 && lua_type(L, 1) == LUA_TSTRING;
}

static int push_wrong(lua_State *L) {
    convert_push_error(L, SLICE("ERR wrong number or type of arguments"), false);
    return 1;
}

static bool is_line_end(char c) {
    return c == '\r' || c == '\n';
}

/* Expects "CODE message". A text without a space has no code and gets ERR. */
static int redis_error_reply(lua_State *L) {
    if (!is_one_text(L)) return push_wrong(L);
    const char *text = lua_tostring(L, 1);
    size_t len = strlen(text); /* the text ends at the first NUL */
    if (len && *text == '-') {
        text++;
        len--;
    }
    const char *end = text + len, *blank = memchr(text, ' ', len), *message = blank ? blank + 1 : text;
    while (message < end && is_line_end(*message))
        message++;
    while (message < end && is_line_end(end[-1]))
        end--;
    lua_pushlstring(L, blank ? text : "ERR", blank ? (size_t)(blank - text) : 3);
    lua_pushliteral(L, " ");
    lua_pushlstring(L, message, (size_t)(end - message));
    lua_concat(L, 3);
    size_t made_len;
    const char *made = lua_tolstring(L, -1, &made_len);
    convert_push_error(L, (struct slice){made, made_len}, false);
    return 1;
}

static int redis_status_reply(lua_State *L) {
    if (!is_one_text(L)) return push_wrong(L);
    lua_createtable(L, 0, 1);
    lua_pushvalue(L, 1);
    lua_setfield(L, -2, "ok");
    return 1;
}

/* --- settings of the running script --- */

/* The signatures of the functions whose first argument selects one of a few numbered choices. */
enum choice { CHOICE_PROTOCOL, CHOICE_ROUTE, CHOICE_LEVEL };
static const struct signature {
    int args_min, args_max, lowest, highest;
    const char *if_miscounted, *if_outside;
    const char *if_no_number; /* NULL: such a value counts as 0 */
} signatures[] = {
    [CHOICE_PROTOCOL] = {1, 1, 2, 3, "redis.setresp() requires one argument.", "RESP version must be 2 or 3.",
                         NULL},
    [CHOICE_ROUTE] = {1, 1, 0, REPL_TO_FILE | REPL_TO_REPLICAS, "redis.set_repl() requires two arguments.",
                      "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.", NULL},
    [CHOICE_LEVEL] = {2, INT_MAX, LOG_LEVEL_DEBUG, LOG_LEVEL_WARNING,
                      "redis.log() requires two arguments or more.", "Invalid debug level.",
                      "First argument must be a number (log level)."},
};

/* Returns the first argument without its fraction, or raises an error. */
static int chosen(lua_State *L, enum choice choice) {
    const struct signature *s = &signatures[choice];
    if (lua_gettop(L) < s->args_min || lua_gettop(L) > s->args_max) return vm_error(L, s->if_miscounted);
    if (s->if_no_number && !lua_isnumber(L, 1)) return vm_error(L, s->if_no_number);
    lua_Number n = trunc(lua_tonumber(L, 1));
    return n >= s->lowest && n <= s->highest ? (int)n : vm_error(L, s->if_outside);
}

static int redis_setresp(lua_State *L) {
    runner_of(L)->session.reply.proto = (uint8_t)chosen(L, CHOICE_PROTOCOL);
    return 0;
}

static int redis_set_repl(lua_State *L) {
    int route = chosen(L, CHOICE_ROUTE);
    unit_route(runner_of(L)->parts.keyspace, route & REPL_TO_FILE, route & REPL_TO_REPLICAS);
    return 0;
}

/* A no-op: scripts are always replicated by their effects. */
static int redis_replicate_commands(lua_State *L) {
    lua_pushboolean(L, 1);
    return 1;
}

static int redis_breakpoint(lua_State *L) {
    const struct run_watch *watch = runner_of(L)->watch;
    if (watch) watch->breakpoint(watch->owner);
    lua_pushboolean(L, watch != NULL);
    return 1;
}

static int redis_debug(lua_State *L) {
    const struct run_watch *watch = runner_of(L)->watch;
    if (watch) watch->on_debug(watch->owner, L);
    return 0;
}

/* --- helpers --- */

static int redis_sha1hex(lua_State *L) {
    if (lua_gettop(L) != 1) return vm_error(L, "wrong number of arguments");
    size_t len;
    char hex[SHA1_HEX_CHARS + 1];
    const char *text = lua_tolstring(L, 1, &len);
    sha1_hex((struct slice){text, text ? len : 0}, hex);
    lua_pushlstring(L, hex, SHA1_HEX_CHARS);
    return 1;
}

static int redis_log(lua_State *L) {
    enum log_level level = (enum log_level)chosen(L, CHOICE_LEVEL);
    if (level < runner_of(L)->parts.log->level) return 0;
    char line[LOG_BYTES_MAX] = "", *end = line, *limit = line + sizeof(line);
    for (int arg = 2; !lua_isnone(L, arg) && end < limit; arg++) {
        if (!lua_isstring(L, arg)) continue;
        if (arg > 2) *end++ = ' ';
        const char *text = lua_tostring(L, arg);
        end = mempcpy(end, text, strnlen(text, (size_t)(limit - end)));
    }
    log_at(runner_of(L)->parts.log, level, "%.*s", (int)(end - line), line);
    return 0;
}

/* --- the table --- */

static void set_number(lua_State *L, const char *name, lua_Number n) {
    lua_pushnumber(L, n);
    lua_setfield(L, -2, name);
}

static void set_constants(lua_State *L) {
    set_number(L, "LOG_DEBUG", LOG_LEVEL_DEBUG);
    set_number(L, "LOG_VERBOSE", LOG_LEVEL_VERBOSE);
    set_number(L, "LOG_NOTICE", LOG_LEVEL_NOTICE);
    set_number(L, "LOG_WARNING", LOG_LEVEL_WARNING);
    lua_pushstring(L, version_announced());
    lua_setfield(L, -2, "REDIS_VERSION");
    set_number(L, "REDIS_VERSION_NUM", version_number(version_announced()));
    lua_pushliteral(L, "torc");
    lua_setfield(L, -2, "SERVER_NAME");
}

void lib_redis_open(lua_State *L, enum lib_redis_for use) {
    static const luaL_Reg always[] = {{"log", redis_log},
                                      {"sha1hex", redis_sha1hex},
                                      {"error_reply", redis_error_reply},
                                      {"status_reply", redis_status_reply},
                                      {NULL, NULL}};
    static const luaL_Reg running[] = {{"call", redis_call},         {"pcall", redis_pcall},
                                       {"setresp", redis_setresp},   {"set_repl", redis_set_repl},
                                       {"acl_check_cmd", run_check}, {NULL, NULL}};
    static const luaL_Reg eval[] = {{"replicate_commands", redis_replicate_commands},
                                    {"breakpoint", redis_breakpoint},
                                    {"debug", redis_debug},
                                    {NULL, NULL}};
    lua_newtable(L);
    luaL_register(L, NULL, always);
    set_constants(L);
    if (use == LIB_REDIS_LOAD) return;
    luaL_register(L, NULL, running);
    set_number(L, "REPL_NONE", 0);
    set_number(L, "REPL_AOF", REPL_TO_FILE);
    set_number(L, "REPL_SLAVE", REPL_TO_REPLICAS);
    set_number(L, "REPL_REPLICA", REPL_TO_REPLICAS);
    set_number(L, "REPL_ALL", REPL_TO_FILE | REPL_TO_REPLICAS);
    if (use == LIB_REDIS_EVAL) luaL_register(L, NULL, eval);
}
