/* The Lua debugger (see debugger.h). Its output has the same tags and marks as Redis's, because redis-cli
 * colours lines by them.
 *
 *      line hook ─► stop here? ─► print the position ─► run the client's commands ─► … ─► step or continue */
#include "server/script/run/debugger.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/resp/resp_reply.h"
#include "server/script/lib/libraries.h"
#include "server/script/lua/failure.h"
#include "server/script/lua/source.h"
#include <stdio.h>

#define CONTEXT_LINES 5
#define SHOWN_MAX     256
#define SHOWN_MIN     60 /* the smallest line limit that a client may set */
#define WORDS_SHOWN   10
#define NESTING_MAX   8
#define VALUE_BYTES_MAX                                                                                      \
    ((size_t)1 << 20) /* of a printed value; tables can share their parts exponentially                      \
                       */

/* --- output --- */

static void output(struct debugger *d, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static void output(struct debugger *d, const char *fmt, ...) {
    struct buf text = {0};
    va_list args;
    va_start(args, fmt);
    buf_vprintf(&text, fmt, args);
    va_end(args);
    bool cut = d->shown_max && text.len > d->shown_max;
    if (cut) text.len = d->shown_max;
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] == '\r' || text.ptr[i] == '\n') text.ptr[i] = ' ';
    buf_append_char(&d->lines, '+');
    buf_append_slice(&d->lines, buf_slice(&text));
    buf_append_str(&d->lines, cut ? " ...\r\n" : "\r\n");
    d->line_count++;
    buf_deinit(&text);
}

static void send_lines(struct debugger *d) {
    struct session *s = d->session;
    resp_array(&s->reply, d->line_count);
    resp_raw(&s->reply, d->lines.ptr, d->lines.len);
    session_output_pending(s);
    buf_clear(&d->lines);
    d->line_count = 0;
}

/* --- the source --- */

static bool find_line(const struct debugger *d, int number, struct slice *line) {
    const char *at = d->source.ptr, *end = at + d->source.len;
    for (int i = 1; at <= end; i++) {
        const char *stop = memchr(at, '\n', (size_t)(end - at));
        if (stop == NULL) stop = end;
        *line = (struct slice){at, (size_t)(stop - at)};
        if (i == number) return true;
        at = stop + 1;
    }
    return false;
}

/* The index of a line's breakpoint, or else the first free index. */
static int breakpoint_index(const struct debugger *d, int line) {
    int i = 0;
    while (i < d->breakpoint_count && d->breakpoints[i] != line)
        i++;
    return i;
}

static bool is_breakpoint(const struct debugger *d, int line) {
    return breakpoint_index(d, line) < d->breakpoint_count;
}

static void output_line(struct debugger *d, int number) {
    struct slice line;
    if (!find_line(d, number, &line)) return;
    bool here = number == d->line;
    const char *mark = is_breakpoint(d, number) ? (here ? "->#" : "  #") : here ? "-> " : "   ";
    output(d, "%s%-3d %.*s", mark, number, slice_shown(line), line.ptr);
}

static void output_around(struct debugger *d, int middle, int context) {
    for (int i = middle - context; i <= middle + context; i++)
        if (i > 0) output_line(d, i);
}

/* --- values --- */

static void show(struct buf *out, lua_State *L, int index, int depth) {
    if (out->len >= VALUE_BYTES_MAX) return;
    switch (lua_type(L, index)) {
    case LUA_TSTRING: {
        size_t len;
        const char *text = lua_tolstring(L, index, &len);
        buf_append_quoted(out, text, len < VALUE_BYTES_MAX ? len : VALUE_BYTES_MAX);
        break;
    }
    case LUA_TBOOLEAN: buf_append_str(out, lua_toboolean(L, index) ? "true" : "false"); break;
    case LUA_TNUMBER: {
        char digits[NUM_DOUBLE_CHARS_MAX];
        buf_append(out, digits, num_format_double(digits, lua_tonumber(L, index)));
        break;
    }
    case LUA_TNIL: buf_append_str(out, "nil"); break;
    case LUA_TTABLE: {
        if (depth == NESTING_MAX || !lua_checkstack(L, 4)) {
            buf_append_str(out, "<max recursion level reached! Nested table?>");
            break;
        }
        lua_pushvalue(L, index);
        bool first = true;
        buf_append_char(out, '{');
        int expected = 1; /* consecutive integer keys are not shown */
        for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
            if (out->len >= VALUE_BYTES_MAX) {
                buf_append_str(out, " ...");
                lua_pop(L, 2);
                break;
            }
            if (!first) buf_append_str(out, "; ");
            first = false;
            if (lua_type(L, -2) != LUA_TNUMBER || lua_tonumber(L, -2) != expected++) {
                buf_append_char(out, '[');
                show(out, L, -2, depth + 1);
                buf_append_str(out, "]=");
            }
            show(out, L, -1, depth + 1);
        }
        buf_append_char(out, '}');
        lua_pop(L, 1);
        break;
    }
    default: buf_printf(out, "\"%s@%p\"", luaL_typename(L, index), lua_topointer(L, index));
    }
}

static void say_value(struct debugger *d, const char *before, lua_State *L, int index) {
    struct buf text = {0};
    show(&text, L, index, 0);
    output(d, "%s%s", before, buf_cstr(&text));
    buf_deinit(&text);
}

/* --- debugger commands, which run between two lines of the script --- */

static bool print_local(struct debugger *d, const char *wanted) {
    lua_Debug frame;
    bool found = false;
    for (int level = 0; lua_getstack(d->L, level, &frame) && !found; level++) {
        const char *name;
        for (int i = 1; (name = lua_getlocal(d->L, &frame, i)) != NULL; i++) {
            if (wanted ? strcmp(name, wanted) == 0 : *name != '(') {
                struct buf before = {0};
                buf_printf(&before, "<value> %s%s", wanted ? "" : name, wanted ? "" : " = ");
                say_value(d, buf_cstr(&before), d->L, -1);
                buf_deinit(&before);
                found = true;
            }
            lua_pop(d->L, 1);
        }
    }
    return found;
}

static void print(struct debugger *d, const struct slice *argv, int argc) {
    if (argc == 1) {
        if (!print_local(d, NULL)) output(d, "No local variables in the current context.");
        return;
    }
    struct buf name = {0};
    buf_append_slice(&name, argv[1]);
    if (!print_local(d, buf_cstr(&name))) {
        if (strcmp(buf_cstr(&name), "KEYS") == 0 || strcmp(buf_cstr(&name), "ARGV") == 0) {
            lua_getfield(d->L, LUA_GLOBALSINDEX, buf_cstr(&name));
            say_value(d, "<value> ", d->L, -1);
            lua_pop(d->L, 1);
        } else {
            output(d, "No such variable.");
        }
    }
    buf_deinit(&name);
}

static void list_breakpoints(struct debugger *d) {
    if (d->breakpoint_count)
        output(d, "%d breakpoints set:", d->breakpoint_count);
    else
        output(d, "No breakpoints set. Use 'b <line>' to add one.");
    for (int i = 0; i < d->breakpoint_count; i++)
        output_line(d, d->breakpoints[i]);
}

/* Line 0 stands for all lines. Returns the reply. */
static const char *clear_breakpoint(struct debugger *d, int line) {
    int index = breakpoint_index(d, line);
    if (line && index == d->breakpoint_count) return "No breakpoint in the specified line.";
    d->breakpoint_count = line ? d->breakpoint_count - 1 : 0;
    if (line) d->breakpoints[index] = d->breakpoints[d->breakpoint_count];
    return line ? "Breakpoint removed." : "All breakpoints removed.";
}

/* Shows the line, or returns the reason for a refusal. */
static const char *set_breakpoint(struct debugger *d, int line) {
    if (d->breakpoint_count == BREAKPOINTS_MAX) return "Too many breakpoints set.";
    if (!find_line(d, line, &(struct slice){0})) return "Wrong line number.";
    if (!is_breakpoint(d, line)) d->breakpoints[d->breakpoint_count++] = line;
    output_around(d, line, 1);
    return NULL;
}

static void edit_breakpoint(struct debugger *d, struct slice word) {
    int64_t n;
    if (!num_parse_int64(word.ptr, word.len, &n) || n < -INT32_MAX || n > INT32_MAX) {
        output(d, "Invalid argument:'%.*s'", slice_shown(word), word.ptr);
        return;
    }
    const char *reply = n > 0 ? set_breakpoint(d, (int)n) : clear_breakpoint(d, (int)-n);
    if (reply) output(d, "%s", reply);
}

/* The first line that runs is the script's. Lua interns the names of chunks, so all functions of the script
 * have their name at the same address. */
static bool is_in_script(struct debugger *d, lua_State *L, lua_Debug *frame) {
    lua_getinfo(L, "S", frame);
    if (d->chunk == NULL) d->chunk = frame->source;
    return frame->source == d->chunk;
}

/* Prints the script's innermost frame from `level` outward. Returns its caller's level; 0 if none was left.
 */
static int output_frame(struct debugger *d, const char *label, int level) {
    lua_Debug frame;
    do {
        if (!lua_getstack(d->L, level++, &frame)) return 0;
    } while (!is_in_script(d, d->L, &frame));
    lua_getinfo(d->L, "ln", &frame);
    output(d, "%s %s:", label, frame.name ? frame.name : "top level");
    output_line(d, frame.currentline);
    return level;
}

/* --- Lua code and Redis commands from the client ---
 *
 * The code runs in a separate VM, because code inside a hook cannot be interrupted. That VM has KEYS, ARGV
 * and `redis`. The script's locals are only available to "print". */

struct evaluation {
    struct debugger *debugger;
    struct slice code;
    lua_State *script;
};

static void copy_list(lua_State *from, lua_State *to, const char *name) {
    lua_getfield(from, LUA_GLOBALSINDEX, name);
    lua_newtable(to);
    for (int i = 1;; i++) {
        size_t len;
        lua_rawgeti(from, -1, i);
        /* Converting a number could raise an error in `from`, which is not the protected state. */
        const char *text = lua_type(from, -1) == LUA_TSTRING ? lua_tolstring(from, -1, &len) : NULL;
        if (text) lua_pushlstring(to, text, len);
        lua_pop(from, 1);
        if (text == NULL) break;
        lua_rawseti(to, -2, i);
    }
    lua_pop(from, 1);
    lua_setfield(to, -2, name);
}

static int evaluate_there(lua_State *L) {
    const struct evaluation *e = lua_touserdata(L, 1);
    lua_settop(L, 0);
    libraries_push_globals(L);
    copy_list(e->script, L, "KEYS");
    copy_list(e->script, L, "ARGV");
    lua_pushliteral(L, "return (");
    lua_pushlstring(L, e->code.ptr, e->code.len);
    lua_pushliteral(L, "\n)");
    lua_concat(L, 3);
    struct slice expression;
    expression.ptr = lua_tolstring(L, -1, &expression.len);
    if (source_load(L, expression, "@ldb_eval", true) != 0 && source_load(L, e->code, "@ldb_eval", true) != 0)
        return lua_error(L);
    lua_call(L, 0, 1);
    say_value(e->debugger, "<retval> ", L, -1);
    return 0;
}

static void evaluate(struct debugger *d, const struct slice *argv, int argc) {
    struct runner *r = d->runner;
    struct vm *scripts = r->vm;
    if (d->console == NULL) d->console = runner_create_vm(r, d->open);
    if (d->console == NULL) {
        output(d, "<error> not enough memory");
        return;
    }
    struct buf code = {0};
    for (int i = 1; i < argc; i++) {
        if (i > 1) buf_append_char(&code, ' ');
        buf_append_slice(&code, argv[i]);
    }
    struct evaluation e = {d, buf_slice(&code), d->L};
    lua_State *L = d->console->L;
    r->vm = d->console; /* interrupts now go to this VM */
    /* The alarm fires once and is set again only when its interrupt is handled. So a pending interrupt must
     * move to the VM that runs next, or that VM could never be stopped. */
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    if (scripts->interrupted) vm_interrupt(d->console);
    vm_enter(r->vm);
    r->vm->bytes_max = scripts->bytes_max;
    int status = lua_cpcall(L, evaluate_there, &e);
    r->vm->bytes_max = VM_UNLIMITED;
    if (status != 0) {
        const char *error = failure_message(L);
        output(d, "<error> %s", error ? error : "?");
    }
    r->vm = scripts;
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    if (d->console->interrupted) {
        vm_clear_interrupt(d->console, L, 0);
        vm_interrupt(scripts);
    }
    lua_settop(L, VM_SLOTS);
    buf_deinit(&code);
}

static void show_reply(struct buf *out, lua_State *L, int index, int depth) {
    if (lua_type(L, index) == LUA_TBOOLEAN && !lua_toboolean(L, index)) {
        buf_append_str(out, "NULL");
        return;
    }
    if (lua_istable(L, index) && lua_objlen(L, index) > 0 && depth < NESTING_MAX && lua_checkstack(L, 4)) {
        buf_append_char(out, '[');
        for (int i = 1, count = (int)lua_objlen(L, index); i <= count; i++) {
            if (i > 1) buf_append_char(out, ',');
            lua_rawgeti(L, index, i);
            show_reply(out, L, lua_gettop(L), depth + 1);
            lua_pop(L, 1);
        }
        buf_append_char(out, ']');
        return;
    }
    if (lua_istable(L, index)) {
        lua_getfield(L, index, "ok");
        size_t len;
        const char *status = lua_tolstring(L, -1, &len);
        if (status) buf_printf(out, "\"+%s\"", status);
        lua_pop(L, 1);
        if (status) return;
    }
    show(out, L, index, depth);
}

static int call_command(lua_State *L) {
    return run_command(L, false);
}

static void run_redis(struct debugger *d, const struct slice *argv, int argc) {
    lua_State *L = d->L;
    struct buf text = {0};
    if (!lua_checkstack(L, argc + 4)) {
        output(d, "<error> Too many arguments");
        return;
    }
    lua_pushcfunction(L, call_command);
    for (int i = 1; i < argc; i++) {
        if (i <= WORDS_SHOWN) {
            buf_append_char(&text, ' ');
            buf_append_slice(&text, argv[i]);
        }
        lua_pushlstring(L, argv[i].ptr, argv[i].len);
    }
    if (argc - 1 > WORDS_SHOWN) buf_printf(&text, " ... (%d more)", argc - 1 - WORDS_SHOWN);
    output(d, "<redis>%s", buf_cstr(&text));
    buf_clear(&text);
    const char *error = NULL;
    if (lua_pcall(L, argc - 1, 1, 0) != 0) {
        error = "not enough memory";
    } else if (lua_istable(L, -1)) {
        lua_getfield(L, -1, "err");
        error = lua_tostring(L, -1); /* the table keeps the string alive */
        lua_pop(L, 1);
    }
    if (error) {
        output(d, "<error> %s", error);
    } else {
        show_reply(&text, L, lua_gettop(L), 0);
        output(d, "<reply> %s", buf_cstr(&text));
    }
    lua_pop(L, 1);
    buf_deinit(&text);
}

static void help(struct debugger *d) {
    static const char *const lines[] = {
        "The script is paused. A command's first letter is enough.",
        "",
        "Run",
        "  step, next            advance by one line",
        "  continue              advance to a breakpoint, or to the end",
        "  abort                 end the script with an error; its writes remain",
        "Inspect",
        "  list [LINE [N]]       LINE (0: here) and N lines on each side",
        "  whole                 the entire script",
        "  trace                 the calls that led here",
        "  print [NAME]          every local, or one local, KEYS or ARGV",
        "  maxlen [BYTES]        where output lines are cut (0: nowhere)",
        "Breakpoints",
        "  break                 where they are",
        "  break LINE ...        LINE sets one, -LINE clears it, 0 clears all",
        "Try out",
        "  eval CODE             run Lua, without the script's locals",
        "  redis COMMAND ...     run a command on the real data",
        "In the script",
        "  redis.breakpoint()    pause at the following line",
        "  redis.debug(...)      print the arguments here",
    };
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++)
        output(d, "%s", lines[i]);
}

static bool is(struct slice word, const char *name) {
    return slice_is(word, name) || (word.len == 1 && (word.ptr[0] | 0x20) == name[0]);
}

static int number_of(const struct slice *argv, int argc, int at, int otherwise) {
    int64_t n;
    if (at >= argc || !num_parse_int64(argv[at].ptr, argv[at].len, &n) || n < 0 || n > 1000000)
        return otherwise;
    return (int)n;
}

/* Runs a debugger command. Returns true if the script should continue. */
static bool run_debugger_command(struct debugger *d, const struct slice *argv, int argc) {
    struct slice word = argv[0];
    if (is(word, "step") || is(word, "next")) {
        d->stepping = true;
        return true;
    }
    if (is(word, "continue")) return true;
    if (is(word, "help")) {
        help(d);
    } else if (is(word, "list")) {
        int line = number_of(argv, argc, 1, 0);
        output_around(d, line ? line : d->line, number_of(argv, argc, 2, CONTEXT_LINES));
    } else if (is(word, "whole")) {
        struct slice line;
        for (int i = 1; find_line(d, i, &line); i++)
            output_line(d, i);
    } else if (is(word, "print")) {
        print(d, argv, argc);
    } else if (is(word, "break")) {
        if (argc == 1) list_breakpoints(d);
        for (int i = 1; i < argc; i++)
            edit_breakpoint(d, argv[i]);
    } else if (is(word, "trace")) {
        for (int caller = output_frame(d, "In", 0); caller;)
            caller = output_frame(d, "From", caller);
    } else if (is(word, "eval") && argc > 1) {
        evaluate(d, argv, argc);
    } else if ((is(word, "redis") || slice_is(word, "server")) && argc > 1) {
        run_redis(d, argv, argc);
    } else if (is(word, "maxlen")) {
        if (argc > 1) {
            d->shown_max = (size_t)number_of(argv, argc, 1, SHOWN_MAX);
            if (d->shown_max && d->shown_max < SHOWN_MIN) d->shown_max = SHOWN_MIN;
        }
        if (d->shown_max)
            output(d, "<value> replies are truncated at %zu bytes.", d->shown_max);
        else
            output(d, "<value> replies are unlimited.");
    } else if (is(word, "abort")) {
        vm_error(d->L, "script aborted for user request");
    } else {
        output(d, "<error> Unknown Redis Lua debugger command or wrong number of arguments.");
    }
    return false;
}

/* --- stopping --- */

/* Runs the client's commands until one continues the script. If the client has disconnected or the script was
 * killed, the script continues without further stops; a killed one ends soon after. */
static void interact(struct debugger *d) {
    const struct slice *argv;
    int argc;
    do {
        send_lines(d);
        if (d->runner->killed || !exec_listen(d->runner->parts.exec, &argv, &argc)) {
            vm_watch_lines(d->runner->vm, NULL);
            if (d->runner->killed) vm_interrupt(d->runner->vm);
            return;
        }
    } while (!run_debugger_command(d, argv, argc));
}

static void on_line(lua_State *L, lua_Debug *where) {
    struct debugger *d = runner_of(L)->watch->owner;
    if (!is_in_script(d, L, where)) return;
    d->L = L;
    d->line = where->currentline;
    bool breaks = is_breakpoint(d, d->line);
    if (!d->stepping && !breaks) return;
    output(d, "* Stopped at %d, stop reason = %s", d->line,
           d->reason ? d->reason
           : breaks  ? "break point"
                     : "step over");
    output_line(d, d->line);
    d->stepping = false;
    d->reason = NULL;
    interact(d);
}

/* Flushes the debugger's output, which must precede the script's reply. */
static void end(void *owner) {
    struct debugger *d = owner;
    if (d->runner->vm) vm_watch_lines(d->runner->vm, NULL);
    debugger_end(d);
}

static void breakpoint(void *owner) {
    struct debugger *d = owner;
    d->stepping = true;
    d->reason = "redis.breakpoint() called";
}

static void on_debug(void *owner, lua_State *L) {
    struct debugger *d = owner;
    struct buf text = {0};
    buf_printf(&text, "<debug> line %d: ", d->line);
    for (int i = 1, last = lua_gettop(L); i <= last; i++) {
        if (i > 1) buf_append_str(&text, ", ");
        show(&text, L, i, 0);
    }
    output(d, "%s", buf_cstr(&text));
    buf_deinit(&text);
}

/* --- debugging sessions --- */

void debugger_init(struct debugger *d, struct runner *runner, lua_CFunction open) {
    *d = (struct debugger){.runner = runner, .open = open, .shown_max = SHOWN_MAX};
    d->watch = (struct run_watch){.owner = d, .end = end, .breakpoint = breakpoint, .on_debug = on_debug};
}

void debugger_deinit(struct debugger *d) {
    vm_destroy(&d->console);
    buf_deinit(&d->lines);
}

static uint64_t *slot_of(struct debugger *d, uint64_t id) {
    for (int i = 0; i < DEBUGGER_CLIENTS_MAX; i++)
        if (d->clients[i] == id) return &d->clients[i];
    return NULL;
}

void debugger_switch(struct debugger *d, struct call *call) {
    uint64_t id = call->session->id, *slot = slot_of(d, id);
    if (slice_is(call->argv[2], "no")) {
        if (slot) {
            *slot = 0;
            d->client_count--;
        }
    } else if (slice_is(call->argv[2], "sync")) {
        if (slot == NULL) {
            slot = slot_of(d, 0);
            /* All slots are taken: the evicted client has to ask again. */
            if (slot == NULL) slot = &d->clients[0];
            if (*slot == 0) d->client_count++;
        }
        *slot = id;
    } else if (slice_is(call->argv[2], "yes")) {
        call->session->flags |= SESSION_WANTS_DRY_RUN;
        resp_error(call->reply,
                   "ERR Torc makes no copy of the data to debug a script on: use SCRIPT DEBUG SYNC, which "
                   "keeps what the script writes, on a server for tests");
        return;
    } else {
        resp_error(call->reply, "ERR Use SCRIPT DEBUG YES/SYNC/NO");
        return;
    }
    call->session->flags &= ~(uint64_t)SESSION_WANTS_DRY_RUN;
    resp_ok(call->reply);
}

bool debugger_takes(struct debugger *d, const struct call *call) {
    const struct session *s = call->session;
    const uint64_t silent = SESSION_REPLY_OFF | SESSION_REPLY_SKIP | SESSION_REPLY_SKIP_NEXT;
    if (likely(d->client_count == 0) || (call->flags & CALL_IN_EXEC) || (s->flags & silent)) return false;
    uint64_t *slot = slot_of(d, s->id);
    if (slot == NULL || !exec_may_yield(d->runner->parts.exec)) return false;
    *slot = 0;
    d->client_count--;
    d->session = call->session;
    return true;
}

void debugger_begin(struct debugger *d, struct vm *vm, struct slice source) {
    d->source = source;
    d->chunk = NULL;
    d->stepping = true;
    d->reason = NULL;
    d->breakpoint_count = 0;
    d->shown_max = SHOWN_MAX;
    d->runner->watch = &d->watch;
    vm_watch_lines(vm, on_line);
}

void debugger_end(struct debugger *d) {
    output(d, "<endsession>");
    send_lines(d);
    session_close(d->session, true);
    vm_destroy(&d->console);
}
