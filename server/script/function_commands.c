/* Argument parsing and replies of FUNCTION and FCALL. The work is done by functions.c and run.c. */
#include "commands/command_ids.h"
#include "common/kernels/glob.h"
#include "common/resp/resp_pairs.h"
#include "server/commands/support/help.h"
#include "server/commands/support/keywords.h"
#include "server/script/function_dump.h"
#include "server/script/functions.h"

/* --- FCALL --- */

static void cmd_fcall(struct call *call) {
    struct functions *f = call->module;
    const struct function *fn = functions_find(f, call->argv[1]);
    int64_t keys;
    if (fn == NULL) {
        resp_error(call->reply, "ERR Function not found");
        return;
    }
    if (!call_int64_msg(call, 2, &keys, "ERR Bad number of keys provided")) return;
    if (keys > call->argc - 3) {
        resp_error(call->reply, "ERR Number of keys can't be greater than number of args");
        return;
    }
    if (keys < 0) {
        resp_error(call->reply, "ERR Number of keys can't be negative");
        return;
    }
    struct script_request request = {.vm = f->vm,
                                     .function = fn->reference,
                                     .name = fn->name,
                                     .flags = fn->flags,
                                     .read_only = call->spec->flags & COMMAND_READONLY,
                                     .first_key = 3,
                                     .key_count = (int)keys};
    run_script(f->runner, call, &request);
}

/* --- changes --- */

/* Marks the data as changed, so that the command is propagated verbatim. */
static void changed(struct call *call) {
    call->keyspace->unit.dirty++;
}

static void cmd_load(struct call *call) {
    bool replace = false;
    int i = 2;
    for (; i < call->argc - 1; i++) {
        if (!slice_is(call->argv[i], "replace")) {
            resp_errorf(call->reply, "ERR Unknown option given: %.*s", slice_shown(call->argv[i]),
                        call->argv[i].ptr);
            return;
        }
        replace = true;
    }
    struct buf error = {0};
    struct slice name;
    if (functions_load(call->module, call->argv[i], replace, call, &name, &error)) {
        changed(call);
        resp_bulk_slice(call->reply, name);
    } else {
        resp_errorf(call->reply, "ERR %s", buf_cstr(&error));
    }
    buf_deinit(&error);
}

static void cmd_delete(struct call *call) {
    if (!functions_delete(call->module, call->argv[2])) {
        resp_error(call->reply, "ERR Library not found");
        return;
    }
    changed(call);
    resp_ok(call->reply);
}

static void cmd_flush(struct call *call) {
    if (call->argc > 3) {
        call_error_subcommand(call);
        return;
    }
    if (call->argc == 3 && !slice_is(call->argv[2], "sync") && !slice_is(call->argv[2], "async")) {
        resp_error(call->reply, "ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
        return;
    }
    functions_flush(call->module);
    changed(call);
    resp_ok(call->reply);
}

static void cmd_dump(struct call *call) {
    struct functions *f = call->module;
    struct buf payload = {0};
    functions_current(f);
    function_dump_write(f->texts, &payload);
    resp_bulk(call->reply, payload.ptr, payload.len);
    buf_deinit(&payload);
}

static void cmd_restore(struct call *call) {
    enum functions_policy policy = FUNCTIONS_APPEND;
    if (call->argc > 4) {
        call_error_subcommand(call);
        return;
    }
    if (call->argc == 4 && slice_is(call->argv[3], "flush")) {
        policy = FUNCTIONS_FLUSH;
    } else if (call->argc == 4 && slice_is(call->argv[3], "replace")) {
        policy = FUNCTIONS_REPLACE;
    } else if (call->argc == 4 && !slice_is(call->argv[3], "append")) {
        resp_error(call->reply,
                   "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
        return;
    }
    struct buf error = {0};
    if (functions_restore(call->module, call->argv[2], policy, call, &error)) {
        changed(call);
        resp_ok(call->reply);
    } else {
        resp_errorf(call->reply, "ERR %s", buf_cstr(&error));
    }
    buf_deinit(&error);
}

/* --- LIST and STATS --- */

static void write_function(struct resp_writer *w, const struct function *fn) {
    size_t count = (size_t)__builtin_popcount(fn->flags);
    resp_map(w, 3);
    resp_pair_cstr(w, "name", fn->name);
    resp_bulk_cstr(w, "description");
    if (fn->description)
        resp_bulk_cstr(w, fn->description);
    else
        resp_null(w);
    resp_bulk_cstr(w, "flags");
    resp_set(w, count);
    for (uint32_t flag = 1; count; flag <<= 1) {
        if (!(fn->flags & flag)) continue;
        resp_simple(w, script_flag_name(flag));
        count--;
    }
}

static void write_library(struct resp_writer *w, const struct library *l, bool code) {
    resp_map(w, code ? 4 : 3);
    resp_pair_cstr(w, "library_name", l->name);
    resp_pair_cstr(w, "engine", "LUA");
    resp_bulk_cstr(w, "functions");
    resp_array(w, l->function_count);
    LIST_FOR(at, next, &l->functions)
    write_function(w, LIST_OWNER(at, struct function, link));
    if (!code) return;
    resp_pair_slice(w, "library_code", l->text);
}

static void write_libraries(struct resp_writer *w, const struct function_set *set, struct slice pattern,
                            bool code) {
    struct resp_deferred header = resp_deferred(w);
    struct slice name;
    void *library;
    size_t count = 0;
    for (size_t cursor = 0; map_next(&set->libraries, &cursor, &name, &library);) {
        if (!glob_match(pattern.ptr, pattern.len, name.ptr, name.len, true)) continue;
        write_library(w, library, code);
        count++;
    }
    resp_deferred_fill(w, header, RESP_ARRAY, count);
}

static void cmd_list(struct call *call) {
    enum { CODE, PATTERN, ROWS };
    static const struct keyword table[] = {[CODE] = {"withcode", .groups = 1 << CODE},
                                           [PATTERN] = {"libraryname", true, .groups = 1 << PATTERN}};
    int64_t found[ROWS] = {0};
    int at = 2;
    if (!keywords_read(call, &at, table, ROWS, found)) return;
    if (at == call->argc)
        write_libraries(call->reply, functions_current(call->module),
                        found[PATTERN] ? call->argv[found[PATTERN]] : SLICE("*"), found[CODE]);
    else if (!found[PATTERN] && slice_is(call->argv[at], table[PATTERN].word))
        resp_error(call->reply, "ERR library name argument was not given");
    else
        resp_errorf(call->reply, "ERR Unknown argument %.*s", slice_shown(call->argv[at]),
                    call->argv[at].ptr);
}

static void write_running(struct resp_writer *w, const struct runner *r) {
    resp_map(w, 3);
    resp_pair_cstr(w, "name", r->name);
    resp_bulk_cstr(w, "command");
    resp_bulk_array(w, r->call->argv, (size_t)r->call->argc);
    resp_pair_int(w, "duration_ms", runner_ms(r));
}

static void cmd_stats(struct call *call) {
    struct functions *f = call->module;
    struct resp_writer *w = call->reply;
    resp_map(w, 2);
    resp_bulk_cstr(w, "running_script");
    if (f->runner->active)
        write_running(w, f->runner);
    else
        resp_null(w);
    const struct function_set *set = f->runner->active ? &f->set : functions_current(f);
    resp_bulk_cstr(w, "engines");
    resp_map(w, 1);
    resp_bulk_cstr(w, "LUA");
    resp_map(w, 2);
    resp_pair_int(w, "libraries_count", (int64_t)set->libraries.count);
    resp_pair_int(w, "functions_count", (int64_t)set->functions.count);
}

static void cmd_kill(struct call *call) {
    const struct functions *f = call->module;
    runner_kill(f->runner, call, false);
}

const struct command_binding function_bindings[] = {
    {CMD_FCALL, cmd_fcall},
    {CMD_FCALL_RO, cmd_fcall},
    {CMD_FUNCTION_LOAD, cmd_load},
    {CMD_FUNCTION_DELETE, cmd_delete},
    {CMD_FUNCTION_FLUSH, cmd_flush},
    {CMD_FUNCTION_DUMP, cmd_dump},
    {CMD_FUNCTION_RESTORE, cmd_restore},
    {CMD_FUNCTION_LIST, cmd_list},
    {CMD_FUNCTION_STATS, cmd_stats},
    {CMD_FUNCTION_KILL, cmd_kill},
    {CMD_FUNCTION_HELP, cmd_help},
    COMMAND_BINDINGS_END,
};
