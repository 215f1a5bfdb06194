/* Runs one script at a time (see run.h).
 *
 * Everything that can fail in Lua happens in one protected call: building the arguments, running the script
 * and writing its reply. If an error occurs late, the partial reply is discarded.
 *
 * A timer signal interrupts a script that exceeds busy-reply-threshold. From then on it yields to the event
 * loop after every slice, so that other clients get BUSY and can send SCRIPT KILL. */
#include "server/script/run/run.h"
#include "commands/command_ids.h"
#include "common/base/clock.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/commands/across.h"
#include "common/commands/keys.h"
#include "common/commands/surplus.h"
#include "common/connection/fieldsets.h"
#include "common/io/io.h"
#include "server/exec/cold_values.h"
#include "server/exec/lock_needs.h"
#include "server/exec/reply_backpressure.h"
#include "server/exec/request_clock.h"
#include "server/exec/savings.h"
#include "server/exec/trials.h"
#include "server/keyspace/database.h"
#include "server/keyspace/request/borrowed.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/request/working.h"
#include "server/memory/budget/rules.h"
#include "server/script/lib/libraries.h"
#include "server/script/lua/failure.h"
#include "server/script/lua/upvalues.h"
#include "server/script/run/convert.h"
#include <stdio.h>
#include <unistd.h>

#define LIBRARY_US 500000 /* time limit for loading a library */
#define LOOK_AHEAD_US                                                                                        \
    100000 /* after its trial has failed, a script must find more keys in each such period */
#define SLICE_US         2000 /* time that a slow script gets in each turn */
#define KEPT_REPLY_BYTES 1024

#define KILLED_EVAL     "Script killed by user with SCRIPT KILL."
#define KILLED_FUNCTION "Script killed by user with FUNCTION KILL."
#define SHUTDOWN_ERROR  "ERR The server is shutting down"

/* --- init and deinit --- */

static void on_alarm(void *owner);

/* A slow script may have yielded, which consumes its request. */
static struct call *find_repeatable(void *runner) {
    struct runner *r = runner;
    bool may_repeat =
        r->active && r->is_stateless && !r->has_effects && !r->slow && !r->looks_ahead && !r->watch;
    return may_repeat ? r->call : NULL;
}

void runner_init(struct runner *r, const struct run_parts *parts) {
    *r = (struct runner){.parts = *parts};
    r->half_ram_bytes = (size_t)sysconf(_SC_PHYS_PAGES) / 2 * (size_t)sysconf(_SC_PAGESIZE);
    session_init(&r->session, 0, keyspace_database(parts->keyspace, 0), parts->pool, NULL, SESSION_INTERNAL);
    if (parts->measured) io_alarm_make(&r->alarm, on_alarm, r);
    exec_limit_script_replies(parts->exec, find_repeatable, r);
}

void runner_deinit(struct runner *r) {
    io_alarm_deinit(&r->alarm);
    session_deinit(&r->session);
    mem_free(r->argv);
    buf_deinit(&r->digits);
    buf_deinit(&r->reply);
    write_digests_deinit(&r->digests);
}

/* --- flags --- */

static const struct {
    const char *name;
    uint32_t flag;
} flag_names[] = {{"no-writes", SCRIPT_NO_WRITES},
                  {"allow-oom", SCRIPT_ALLOW_OOM},
                  {"allow-stale", SCRIPT_ALLOW_STALE},
                  {"no-cluster", SCRIPT_NO_CLUSTER},
                  {"allow-cross-slot-keys", SCRIPT_ALLOW_CROSS_SLOT}};
#define FLAG_COUNT (sizeof(flag_names) / sizeof(flag_names[0]))

uint32_t script_flag_named(struct slice word) {
    for (size_t i = 0; i < FLAG_COUNT; i++)
        if (slice_eq(word, slice_of(flag_names[i].name))) return flag_names[i].flag;
    return 0;
}

const char *script_flag_name(uint32_t flag) {
    for (size_t i = 0; i < FLAG_COUNT; i++)
        if (flag_names[i].flag == flag) return flag_names[i].name;
    return NULL;
}

uint64_t script_command_flags(uint64_t spec_flags, uint32_t script_flags) {
    /* A script with a declaration counts as an ordinary write, except for what each flag lifts. */
    static const struct {
        uint32_t declared;
        uint64_t removes, adds;
    } effects[] = {
        {SCRIPT_NO_WRITES, COMMAND_WRITE | COMMAND_DENYOOM, 0},
        {SCRIPT_ALLOW_OOM, COMMAND_DENYOOM, 0},
        {SCRIPT_ALLOW_STALE, 0, COMMAND_STALE},
    };
    if (script_flags & SCRIPT_UNDECLARED) return spec_flags;
    uint64_t flags =
        (spec_flags | COMMAND_WRITE | COMMAND_DENYOOM) & ~(uint64_t)(COMMAND_STALE | COMMAND_MAY_REPLICATE);
    for (size_t i = 0; i < sizeof(effects) / sizeof(*effects); i++)
        if (script_flags & effects[i].declared) flags = (flags & ~effects[i].removes) | effects[i].adds;
    return flags;
}

static bool is_replayed(const struct call *call) { /* from the primary or the append-only file */
    return call->flags & CALL_REPLAYED;
}

static bool script_is_replayed(const struct runner *r) {
    return is_replayed(r->call);
}

/* --- the timeout --- */

static uint64_t cycles_of_us(int64_t us) {
    return (uint64_t)((double)us * clock_cycles_per_us());
}

static int64_t us_since(uint64_t cycles) {
    return (int64_t)((double)(clock_cycles() - cycles) / clock_cycles_per_us());
}

static void set_alarm(struct runner *r, int64_t us) {
    r->rings_at = clock_cycles() + cycles_of_us(us);
    r->alarm_set = 1;
    io_alarm_set(&r->alarm, us);
}

/* The alarm's signal handler. To save system calls the alarm is not reset for each script: when it fires, it
 * checks the deadline of the script that is running then. */
static void on_alarm(void *owner) {
    struct runner *r = owner;
    r->alarm_set = 0;
    if (!r->active || r->due == UINT64_MAX) return;
    int64_t left_us = (int64_t)((double)(int64_t)(r->due - clock_cycles()) / clock_cycles_per_us());
    if (left_us <= 0) {
        vm_interrupt(r->vm);
        return;
    }
    set_alarm(r, left_us);
}

/* `now` is in cycles. */
static void interrupt_after(struct runner *r, uint64_t now, int64_t us) {
    r->due = now + cycles_of_us(us);
    if (r->alarm.made && !(r->alarm_set && r->rings_at <= r->due)) set_alarm(r, us);
}

static int64_t busy_threshold_us(const struct runner *r) {
    int64_t ms = *r->parts.threshold_ms;
    return ms > 0 && ms < INT64_MAX / 1000 ? ms * 1000 : 0;
}

static void mark_slow(struct runner *r) {
    r->slow = true;
    log_warning(r->parts.log,
                "Slow script detected: it has run for %lld ms, and other clients now get BUSY. %s stops it "
                "unless it has written data. Script name is: %s.",
                (long long)us_since(r->began) / 1000, r->eval ? "SCRIPT KILL" : "FUNCTION KILL", r->name);
}

static int64_t us_until_slow(const struct runner *r) {
    if (r->slow) return 0;
    return busy_threshold_us(r) ? busy_threshold_us(r) - us_since(r->began) : INT64_MAX;
}

/* For a script that is slow, or looks ahead. */
static void interrupt_again(struct runner *r) {
    interrupt_after(r, clock_cycles(), num_clamp(us_until_slow(r), SLICE_US, LOOK_AHEAD_US));
}

static void begin_look_ahead(struct runner *r) {
    r->looks_ahead = true;
    r->period_began = clock_cycles();
    interrupt_again(r);
}

static void end_period(struct runner *r) {
    const struct borrowed_keys *borrowed = r->parts.keyspace->borrowed;
    if (borrowed && borrowed->extend_look_ahead(borrowed->owner))
        r->period_began = clock_cycles();
    else
        r->killed = r->parts.keyspace->trial->stopped = true;
}

static void serve_others(struct runner *r) {
    const struct borrowed_keys *borrowed = r->parts.keyspace->borrowed;
    if (r->looks_ahead &&
        r->parts.keyspace->trial->must_repeat) { /* it could not be repeated after yielding */
        end_period(r);
        return;
    }
    if (!r->slow) mark_slow(r);
    if (!exec_may_yield(r->parts.exec)) return;
    uint64_t yielded = clock_cycles();
    r->due = UINT64_MAX;
    exec_yield(r->parts.exec);
    r->period_began += clock_cycles() - yielded;
    if (r->killed && r->looks_ahead && borrowed)
        borrowed->give_up(borrowed->owner, r->abandoned ? SHUTDOWN_ERROR
                                           : r->eval    ? "ERR " KILLED_EVAL
                                                        : "ERR " KILLED_FUNCTION);
}

static void on_interrupt(void *owner, lua_State *L) {
    struct runner *r = owner;
    if (!r->active) {
        vm_clear_interrupt(vm_of(L), L, 0);
        return;
    }
    if (r->loading) {
        vm_clear_interrupt(r->vm, L, 1);
        vm_error(L, "FUNCTION LOAD timeout");
    }
    if (r->looks_ahead && !r->killed && us_since(r->period_began) >= LOOK_AHEAD_US) end_period(r);
    if (!r->killed) {
        vm_clear_interrupt(r->vm, L, 0);
        if (!r->looks_ahead || us_until_slow(r) <= 0) serve_others(r);
        interrupt_again(r);
    }
    if (!r->killed) return;
    /* Interrupt every instruction, so that no pcall can swallow the kill. */
    vm_clear_interrupt(r->vm, L, 1);
    vm_error(L, r->eval ? KILLED_EVAL : KILLED_FUNCTION);
}

int64_t runner_ms(const struct runner *r) {
    return us_since(r->began) / 1000;
}

/* --- KILL --- */

static const char busy_eval[] =
    "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.";
static const char busy_function[] =
    "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.";

const char *runner_busy_error(const struct runner *r) {
    return r->eval ? busy_eval : busy_function;
}

void runner_kill(struct runner *r, struct call *call, bool eval) {
    if (!r->active)
        resp_error(call->reply, "NOTBUSY No scripts in execution right now.");
    else if (script_is_replayed(r))
        resp_error(call->reply,
                   "UNKILLABLE The script comes from the primary, so this replica must run it to its end.");
    else if (r->wrote && !r->looks_ahead) /* a run that looks ahead is undone anyway */
        resp_error(call->reply,
                   "UNKILLABLE The script has written data, and stopping it would leave its work half done. "
                   "It runs until it returns, or until SHUTDOWN NOSAVE stops the server.");
    else if (eval != r->eval)
        resp_error(call->reply, runner_busy_error(r));
    else {
        r->killed = true;
        exec_stop_listening(r->parts.exec);
        resp_ok(call->reply);
    }
}

void runner_abandon(struct runner *r) {
    unit_detach_all(r->parts.keyspace);
    if (r->parts.keyspace->trial) exec_trial_stop(r->parts.exec, SHUTDOWN_ERROR);
    r->killed = r->abandoned = true;
    exec_stop_listening(r->parts.exec);
}

/* --- commands --- */

static void reserve_argv(struct runner *r, int count) {
    if (count <= r->argv_cap) return;
    r->argv_cap = count < 16 ? 16 : count * 2;
    r->argv = mem_realloc(r->argv, (size_t)r->argv_cap * sizeof(*r->argv));
}

/* Converts the Lua arguments to r->argv. Returns false if one is neither a string nor a number. */
static bool collect_arguments(struct runner *r, lua_State *L, int count) {
    reserve_argv(r, count);
    buf_clear(&r->digits);
    for (int i = 0; i < count; i++) {
        if (lua_type(L, i + 1) == LUA_TSTRING) {
            r->argv[i].ptr = lua_tolstring(L, i + 1, &r->argv[i].len);
            continue;
        }
        if (lua_type(L, i + 1) != LUA_TNUMBER) return false;
        if (r->digits.cap < (size_t)count * NUM_DOUBLE_CHARS_MAX)
            buf_reserve(&r->digits, (size_t)count * NUM_DOUBLE_CHARS_MAX);
        char *at = r->digits.ptr + r->digits.len;
        double n = lua_tonumber(L, i + 1) + 0.0; /* turns -0 into 0, as Redis does */
        r->argv[i] = (struct slice){at, num_format_double(at, n)};
        r->digits.len += r->argv[i].len;
    }
    return true;
}

static bool has_slot_rules(const struct runner *r) {
    return r->parts.keyspace->conf.slotted && !*r->parts.is_only_shard;
}

static const char *check_slot(struct runner *r, const struct call *call) {
    if (!has_slot_rules(r) || (r->flags & (SCRIPT_ALLOW_CROSS_SLOT | SCRIPT_UNDECLARED))) return NULL;
    struct key_refs keys;
    const char *error = NULL;
    key_refs_init(&keys);
    if (command_keys(call->spec, call->argv, call->argc, &keys) == KEYS_OK && keys.count) {
        int slot = database_slot(call->db, call->argv[keys.refs[0].pos]);
        if (r->slot < 0) r->slot = slot;
        if (r->slot != slot) error = "Script attempted to access keys that do not hash to the same slot";
    }
    key_refs_deinit(&keys);
    return error;
}

/* Maps a gate's error to the text that Redis gives to scripts. */
static const char *translate(enum hook_rank gate, const char *error) {
    if (gate == HOOK_STALE_REPLICA) return "Can not execute the command on a stale replica";
    if (gate != HOOK_CLUSTER || strncmp(error, "TRYAGAIN", 8) == 0) return error;
    if (strncmp(error, "CROSSSLOT", 9) == 0)
        return "Script attempted to access keys that do not hash to the same slot";
    if (strncmp(error, "CLUSTERDOWN", 11) != 0)
        return "Script attempted to access a non local key in a cluster node";
    return strstr(error, "read commands")
               ? "Script attempted to execute a write command while the cluster is down and readonly"
               : "Script attempted to execute a command while the cluster is down";
}

/* Most gates can close at any moment, and a script that has written must not be stopped halfway. So it then
 * asks only the gates that keep keys on their shards, reads off stale data, and writes from peers that
 * cannot apply them. */
static const char *ask_gates(const struct runner *r, struct call *call, enum hook_rank *gate) {
    static const enum hook_rank lasting[] = {HOOK_CLUSTER, HOOK_PINS, HOOK_STALE_REPLICA, HOOK_REPLICA_LEVELS,
                                             HOOK_EXPORT_LEVEL};
    const char *error = exec_ask_gates(r->parts.exec, call, HOOK_MAXMEMORY, gate);
    if (likely(error == NULL) || !r->wrote) return error;
    error = NULL;
    for (size_t i = 0; i < sizeof(lasting) / sizeof(*lasting) && error == NULL; i++)
        error = exec_ask_hook(r->parts.exec, call, *gate = lasting[i]);
    return error;
}

static bool needs_memory(const struct call *call) {
    const struct borrowed_keys *borrowed = call->keyspace->borrowed;
    return (call->spec->flags & COMMAND_DENYOOM) || savings_are_undone(call) ||
           (borrowed && borrowed->moves_data(borrowed->owner, call));
}

/* In a full server. As in Redis, a script that has written runs to its end, but here it may multiply a
 * value's size. So well above the limit, a script that has done that is refused at its first write. */
static bool lacks_memory(struct runner *r, const struct call *call) {
    if (!r->wrote && needs_memory(call)) return true;
    if (!(call->spec->flags & COMMAND_WRITE) || budget_excess(call->keyspace->budget) == 0 ||
        budget_fits(call->keyspace->budget, FITS_SCRIPT))
        return false;
    uint64_t id = hash_slice(&call->keyspace->secret, slice_of(r->name));
    for (unsigned i = 0; i < UNDOING_SCRIPTS; i++)
        if (r->undoing_scripts[i] == id) return !r->wrote;
    if (savings_may_be_undone(call)) r->undoing_scripts[r->undoing_count++ % UNDOING_SCRIPTS] = id;
    return false;
}

/* Whether the command is forbidden in scripts. DEBUG can lift the ban, but not for commands that need a
 * connection or run scripts themselves. */
static bool is_denied(const struct runner *r, const struct command_spec *spec) {
    if (!(spec->flags & COMMAND_NOSCRIPT)) return false;
    return !r->allows_all || (spec->id != CMD_DEBUG && spec->id != CMD_CLIENT_LIST);
}

/* Errors from gates start with an error code; the texts in this file do not. */
static bool has_code(const char *error) {
    size_t len = strcspn(error, " ");
    for (size_t i = 0; i < len; i++)
        if (error[i] < 'A' || error[i] > 'Z') return false;
    return len > 1;
}

/* A script on trial is undone for what one server would have allowed. Any other gets the error. */
static const char *stop_trial(struct runner *r, const char *error) {
    struct buf text = {0};
    if (likely(error == NULL) || r->parts.keyspace->trial == NULL || r->parts.keyspace->trial->is_optional)
        return error;
    buf_printf(&text, "%s%s", has_code(error) ? "" : "ERR ", error);
    exec_trial_stop(r->parts.exec, buf_cstr(&text));
    buf_deinit(&text);
    return error;
}

/* The same for a key that is out of reach here, but perhaps not for a coordinator. */
static const char *stop_for_key(struct runner *r, const char *error) {
    struct buf text = {0};
    if (r->parts.keyspace->borrowed) return stop_trial(r, error);
    buf_printf(&text, TRIAL_NOT_LOCAL "Nothing was executed. %s", error);
    stop_trial(r, buf_cstr(&text));
    buf_deinit(&text);
    return error;
}

static const char *explain_gate(struct runner *r, const struct call *call, enum hook_rank gate,
                                const char *error) {
    if (r->session.key_share == KEY_SHARE_UNKNOWN) return translate(gate, error);
    if (strncmp(error, "TRYAGAIN", 8) == 0) return stop_for_key(r, error);
    if (strncmp(error, "MOVED", 5) != 0 && strncmp(error, "CROSSSLOT", 9) != 0) return translate(gate, error);
    const char *advice = shard_rules_foreign_key(&r->rules, call);
    return stop_for_key(r, advice ? advice : translate(gate, error));
}

/* Returns why the script may not run this command, or NULL. */
static const char *rejection_of(struct runner *r, struct call *call) {
    const struct command_spec *spec = call->spec;
    if (spec == NULL || (command_is_container(spec) && call->argc > 1))
        return "Unknown Redis command called from script";
    if (!command_arity_ok(spec, call->argc) || command_has_surplus(spec, call->argv, call->argc))
        return "Wrong number of args calling Redis command from script";
    if (is_denied(r, spec)) return "This Redis command is not allowed from script";
    if (r->read_only && (spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)))
        return "Write commands are not allowed from read-only scripts.";
    if (script_is_replayed(r)) return NULL;
    const char *forbidden = exec_refused_right(r->parts.exec, call);
    if (forbidden) return forbidden;
    const struct borrowed_keys *borrowed = r->parts.keyspace->borrowed;
    if (borrowed && (forbidden = borrowed->refusal(borrowed->owner, call)) != NULL) return forbidden;
    enum hook_rank gate = HOOK_NONE;
    const char *error = ask_gates(r, call, &gate);
    bool proxied = r->session.key_share != KEY_SHARE_UNKNOWN;
    if (error) return explain_gate(r, call, gate, error);
    /* A transaction locks the keys that a pattern or a link turns out to name. */
    if (keyspace_has_locks(call->keyspace) &&
        !(borrowed && (shard_rules_needs_coordinator(call) || command_follows_links(call->spec))) &&
        !call->keyspace->follows && (error = lock_needs_check_script(call)) != NULL)
        return stop_for_key(r, error);
    if (r->no_memory && !(r->flags & (SCRIPT_ALLOW_OOM | SCRIPT_NO_WRITES)) && lacks_memory(r, call))
        return "OOM command not allowed when used memory > 'maxmemory'.";
    if (!proxied) return check_slot(r, call);
    error = shard_rules_check(&r->rules, call);
    return error && shard_rules_needs_coordinator(call) ? stop_for_key(r, error) : stop_trial(r, error);
}

static void push_rejection(struct runner *r, lua_State *L, const struct call *call, const char *error) {
    struct buf text = {0};
    buf_printf(&text, "%s%s", has_code(error) ? "" : "ERR ", error);
    char code[16] = "";
    snprintf(code, sizeof(code), "%.*s", (int)strcspn(buf_cstr(&text), " "), text.ptr);
    exec_inner_refused(&r->inner, call, code);
    r->met_readonly |= strcmp(code, "READONLY") == 0;
    lua_pushlstring(L, text.ptr, text.len);
    buf_deinit(&text);
    size_t len;
    const char *kept = lua_tolstring(L, -1, &len);
    convert_push_error(L, (struct slice){kept, len}, true);
    lua_remove(L, -2);
}

/* Frees the chunks of a long reply now. The event loop would free them in steps, but it does not run between
 * the commands of a script. */
static void free_returned_chunks(struct runner *r, size_t bytes) {
    resp_pool_step(r->parts.pool, (unsigned)(bytes / 1024));
}

/* Empties the writer of the commands' replies. After a short reply, its chunk stays for the next one. */
static inline void clear_reply(struct resp_writer *w) {
    if (w->first == NULL) return;
    if (likely(w->first == w->last && w->chunk_bytes <= KEPT_REPLY_BYTES && !w->discards))
        w->pos = w->first->bytes;
    else
        resp_writer_deinit(w);
}

/* Returns whether it is an error. The kept chunk may be empty, if the reply came in one longer piece. */
static bool push_reply(struct runner *r, lua_State *L) {
    struct resp_writer *w = &r->session.reply;
    if (likely(w->first == w->last)) {
        convert_push_reply(L, w->first->bytes, w->pos);
        return w->first->bytes[0] == '-';
    }
    buf_clear(&r->reply);
    resp_writer_move(w, &r->reply);
    free_returned_chunks(r, r->reply.len);
    exec_before_script_copies(r->parts.exec, r->reply.len);
    bool failed = r->reply.ptr[0] == '-';
    convert_push_reply(L, r->reply.ptr, r->reply.ptr + r->reply.len);
    buf_recycle(&r->reply);
    return failed;
}

static int fail(lua_State *L, bool raise, const char *error) {
    convert_push_error(L, slice_of(error), false);
    return raise ? lua_error(L) : 1;
}

/* The memory that the script has left, rounded up so that short replies always fit. */
static uint16_t reply_limit_mb(const struct vm *vm) {
    size_t left_mb = vm->bytes < vm->bytes_max ? (vm->bytes_max - vm->bytes) >> 20 : 0;
    return left_mb < UINT16_MAX ? (uint16_t)(left_mb + 1) : UINT16_MAX;
}

/* No pcall can catch this, as with SCRIPT KILL. */
static void stop_script(struct runner *r, lua_State *L) {
    r->killed = true;
    vm_clear_interrupt(r->vm, L, 1);
    vm_error(L, "The script is being undone");
}

static int fail_oversized_reply(struct runner *r, lua_State *L, bool raise) {
    size_t bytes = r->session.reply.chunk_bytes;
    if (r->call->flags & CALL_READS_ONLY && find_repeatable(r))
        r->unfit_bytes = resp_writer_bytes(&r->session.reply);
    resp_writer_deinit(&r->session.reply);
    free_returned_chunks(r, bytes);
    if (r->unfit_bytes) stop_script(r, L);
    return fail(L, raise, "ERR The command's reply exceeds the script's memory limit");
}

/* Ends the script if its trial has stopped. */
static void follow_failed_trial(struct runner *r, lua_State *L) {
    if (r->parts.keyspace->trial->stopped) stop_script(r, L);
    if (!r->looks_ahead) begin_look_ahead(r);
}

static bool trial_has_failed(const struct keyspace *ks) {
    return unlikely(ks->trial != NULL) && ks->trial->failed;
}

static void run_in_transaction(struct runner *r, lua_State *L, struct call *call) {
    const struct borrowed_keys *borrowed = call->keyspace->borrowed;
    if (call->spec->id == CMD_HIMPORT_SET) /* it may run on another shard */
        r->argv[FIELDSET_ARG] = fieldsets_resolve(r->session.fieldsets, r->argv[FIELDSET_ARG]);
    borrowed->run(borrowed->owner, &r->inner, call);
    if (trial_has_failed(call->keyspace)) follow_failed_trial(r, L);
}

/* A function is undone for a damaged value only while its library's variables are unchanged, because they may
 * describe its keys. */
static void follow_variables(struct runner *r, lua_State *L) {
    if (likely(r->variables == 0) || r->variables == upvalues_digest(L, r->request->function)) return;
    r->variables = 0;
    exec_trial_forgo_undo(r->parts.exec);
}

int run_command(lua_State *L, bool raise) {
    struct runner *r = runner_of(L);
    int count = lua_gettop(L);
    if (!r->active || r->loading)
        return fail(L, raise, "ERR redis.call/pcall can only be called inside a script invocation");
    if (count == 0) return fail(L, raise, "ERR Please specify at least one argument for this redis lib call");
    if (!collect_arguments(r, L, count))
        return fail(L, raise, "ERR Lua redis lib command arguments must be strings or integers");
    clear_reply(&r->session.reply);
    struct call call;
    exec_inner_prepare(&r->inner, &call, r->argv, count);
    const char *error = rejection_of(r, &call);
    if (unlikely(call.keyspace->disk != NULL) && error == NULL) {
        follow_variables(r, L);
        error = cold_values_load(r->parts.exec, &call);
    } else if (unlikely(call.keyspace->trial != NULL) && error == NULL) {
        exec_trial_before_command(r->parts.exec, &call);
    }
    if (trial_has_failed(call.keyspace)) follow_failed_trial(r, L);
    if (error) {
        lua_settop(L, 0);
        push_rejection(r, L, &call, error);
        return raise ? lua_error(L) : 1;
    }
    if (unlikely(call.spec->id == CMD_TIME) && !r->has_own_time) {
        r->has_own_time = true;
        request_clock_advance(call.keyspace, 1);
    }
    if (unlikely(call.spec->acl & ACL_SEARCH)) r->is_stateless = false; /* the command may move a cursor */
    if (call.spec->flags & COMMAND_WRITE) r->wrote = true;
    if (call.spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE)) r->has_effects = true;
    struct resp_writer *reply = &r->session.reply;
    reply->limit_mb = reply_limit_mb(r->vm);
    if (unlikely(call.keyspace->borrowed != NULL))
        run_in_transaction(r, L, &call);
    else
        exec_inner_run(&r->inner, &call);
    if (unlikely(r->digests.running != NULL) && call.spec->flags & COMMAND_WRITE)
        write_digests_add(&r->digests, &call);
    lua_settop(L, 0); /* the arguments may have left no stack space for the reply */
    if (unlikely(resp_writer_overflowed(reply))) return fail_oversized_reply(r, L, raise);
    bool failed = push_reply(r, L);
    return raise && failed ? lua_error(L) : 1;
}

/* Whether the script's user may run the given command. */
int run_check(lua_State *L) {
    struct runner *r = runner_of(L);
    int count = lua_gettop(L);
    if (count == 0) return vm_error(L, "Please specify at least one argument for this redis lib call");
    if (!collect_arguments(r, L, count))
        return vm_error(L, "Lua redis lib command arguments must be strings or integers");
    struct call call;
    exec_inner_prepare(&r->inner, &call, r->argv, count);
    if (call.spec == NULL || (command_is_container(call.spec) && count > 1))
        return vm_error(L, "Invalid command passed to redis.acl_check_cmd()");
    lua_pushboolean(L, exec_has_right(r->parts.exec, &call));
    return 1;
}

/* --- scripts --- */

static void push_arguments(lua_State *L, const struct call *call, int from, int to) {
    lua_createtable(L, to - from, 0);
    for (int i = from; i < to; i++) {
        lua_pushlstring(L, call->argv[i].ptr, call->argv[i].len);
        lua_rawseti(L, -2, i - from + 1);
    }
}

static void count_error(void *owner, const char *code) {
    exec_count_error(((struct runner *)owner)->parts.exec, code);
}

static void begin(struct runner *r, struct vm *vm, struct call *call) {
    const struct keyspace *ks = r->parts.keyspace;
    vm->bytes_max = r->bytes_max =
        ks->conf.maxmemory != 0 ? budget_script_bytes(ks->budget) : r->half_ram_bytes;
    r->vm = vm;
    r->call = call;
    r->slow = r->killed = r->wrote = r->has_effects = r->has_own_time = r->met_readonly = false;
    r->looks_ahead = r->is_stateless = false;
    r->unfit_bytes = 0;
    r->slot = -1;
    r->due = UINT64_MAX;
    vm_enter(vm);
    r->active = 1;
}

static void end(struct runner *r) {
    r->active = 0;
    r->vm->bytes_max = VM_UNLIMITED;
    r->due = UINT64_MAX;
    if (unlikely(r->vm->interrupted)) vm_clear_interrupt(r->vm, r->vm->L, 0);
}

static void end_watch(struct runner *r) {
    if (likely(r->watch == NULL)) return;
    r->watch->end(r->watch->owner);
    r->watch = NULL;
    r->mark = resp_mark(r->call->reply);
}

/* A proxy repeats a request after some errors, and a script can return any. So it asks for a second dash
 * before the script's own (proxy/servers/script_errors.h). A script that only found this server to be a
 * replica gets none, because it should run at the primary. An internal session runs a request across shards,
 * and has marks_errors only if that is no EXEC. */
static bool marks_error(const struct runner *r) {
    const struct session *s = r->call->session;
    if (!s->marks_errors || (r->met_readonly && !r->has_effects)) return false;
    return !(r->call->flags & CALL_IN_EXEC) || (s->flags & SESSION_INTERNAL);
}

/* The upvalues of run_and_reply. */
enum { GLOBALS = 1, NAME_KEYS, NAME_ARGV };

static void set_global(lua_State *L, int name, const struct call *call, int from, int to) {
    lua_pushvalue(L, lua_upvalueindex(name));
    push_arguments(L, call, from, to);
    lua_rawset(L, lua_upvalueindex(GLOBALS));
}

/* Runs inside the protected call. */
static int run_and_reply(lua_State *L) {
    struct runner *r = runner_of(L);
    const struct script_request *q = r->request;
    struct call *call = r->call;
    int keys_end = q->first_key + q->key_count;
    lua_rawgeti(L, LUA_REGISTRYINDEX, q->function);
    if (q->eval) {
        set_global(L, NAME_KEYS, call, q->first_key, keys_end);
        set_global(L, NAME_ARGV, call, keys_end, call->argc);
        lua_call(L, 0, 1);
    } else {
        push_arguments(L, call, q->first_key, keys_end);
        push_arguments(L, call, keys_end, call->argc);
        lua_call(L, 2, 1);
    }
    end_watch(r);
    if (marks_error(r) && convert_is_error(L)) resp_raw(call->reply, "-", 1);
    convert_write_value(L, call->reply, r->session.reply.proto, count_error, r);
    return 0;
}

/* Replies with the error on top of the stack: the table from failure_describe, or a string if not even that
 * table could be built. */
static void reply_failure(struct runner *r) {
    lua_State *L = r->vm->L;
    struct buf text = {0};
    bool counted = false;
    int failure = lua_gettop(L);
    const char *error = failure_message(L);
    if (lua_istable(L, failure)) {
        buf_append_str(&text, error ? error : "ERR unknown error");
        failure_push_field(L, failure, "source");
        failure_push_field(L, failure, "line");
        if (lua_isstring(L, -2) && lua_isstring(L, -1))
            buf_printf(&text, " script: %s, on %s:%s.", r->name, lua_tostring(L, -2), lua_tostring(L, -1));
        failure_push_field(L, failure, "ignore_error_stats_update");
        counted = lua_toboolean(L, -1);
    } else {
        buf_printf(&text, "ERR Error running script %s, %.100s", r->name,
                   error ? error : "execution failure");
    }
    if (marks_error(r)) resp_raw(r->call->reply, "-", 1);
    resp_error_slice(r->call->reply, buf_slice(&text));
    if (!counted) exec_count_error(r->parts.exec, r->call->reply->error_code);
    buf_deinit(&text);
}

int runner_push_slots(lua_State *L) {
    lua_pushcfunction(L, failure_describe);
    libraries_push_globals(L);
    lua_pushliteral(L, "KEYS");
    lua_pushliteral(L, "ARGV");
    lua_pushcclosure(L, run_and_reply, 3);
    return VM_SLOTS;
}

struct vm *runner_create_vm(struct runner *r, lua_CFunction open) {
    return vm_create(on_interrupt, r, rng_next(&r->parts.keyspace->rng), open);
}

void runner_destroy_vm(struct runner *r, struct vm **vm) {
    if (*vm) budget_book(r->parts.keyspace->budget, ACCOUNT_GARBAGE, &(*vm)->garbage_bytes, 0);
    vm_destroy(vm);
}

void runner_note_load(struct runner *r, struct vm *vm) {
    size_t garbage = vm->garbage_bytes;
    size_t freed = vm->charged_tidy > vm->charged ? vm->charged_tidy - vm->charged : 0;
    vm->garbage_bytes -= freed < vm->garbage_bytes ? freed : vm->garbage_bytes;
    vm->charged_tidy = vm->charged;
    budget_book(r->parts.keyspace->budget, ACCOUNT_GARBAGE, &garbage, vm->garbage_bytes);
}

static void forget_global(lua_State *L, const char *name) {
    libraries_push_globals(L);
    lua_pushstring(L, name);
    lua_pushnil(L);
    lua_rawset(L, -3);
    lua_pop(L, 1);
}

/* Garbage is about to be freed, so it is exempt from maxmemory. */
static void tidy(struct runner *r) {
    if (unlikely(vm_needs_collection(r->vm)) && r->eval) {
        forget_global(r->vm->L, "KEYS");
        forget_global(r->vm->L, "ARGV");
    }
    size_t garbage = r->vm->garbage_bytes;
    vm_tidy(r->vm);
    budget_book(r->parts.keyspace->budget, ACCOUNT_GARBAGE, &garbage, r->vm->garbage_bytes);
}

void runner_collect_idle(struct runner *r, struct vm *vm, bool is_eval) {
    if (!vm_has_much_garbage(vm)) return;
    if (is_eval) {
        forget_global(vm->L, "KEYS");
        forget_global(vm->L, "ARGV");
    }
    if (vm_collect_idle(vm)) budget_book(r->parts.keyspace->budget, ACCOUNT_GARBAGE, &vm->garbage_bytes, 0);
    runner_note_load(r, vm);
}

/* Returns why the script cannot start, or NULL. The gates have already checked a script that declares flags.
 * One that declares none may read data, so it is checked against the stale-replica gate here. */
static const char *cannot_begin(const struct runner *r, const struct call *call,
                                const struct script_request *q) {
    if (q->flags & SCRIPT_UNDECLARED) {
        struct call probe = *call;
        probe.command_flags &= ~(uint64_t)COMMAND_STALE;
        return is_replayed(call) ? NULL : exec_ask_hook(r->parts.exec, &probe, HOOK_STALE_REPLICA);
    }
    bool proxied = call->session->key_share != KEY_SHARE_UNKNOWN; /* its client sees no cluster */
    if ((q->flags & SCRIPT_NO_CLUSTER) && has_slot_rules(r) && !proxied)
        return "ERR Can not run script on cluster, 'no-cluster' flag is set.";
    if (q->read_only && !(q->flags & SCRIPT_NO_WRITES))
        return "ERR Can not execute a script with write flag using *_ro command.";
    return NULL;
}

static bool is_out_of_memory(struct runner *r, const struct call *call) {
    if (unlikely(call->keyspace->borrowed != NULL) && call->keyspace->borrowed->owner_is_full) return true;
    if (r->parts.keyspace->conf.maxmemory == 0 || (call->flags & CALL_REPLAYED)) return false;
    struct call probe = *call;
    probe.command_flags |= COMMAND_DENYOOM;
    return exec_ask_hook(r->parts.exec, &probe, HOOK_MAXMEMORY) != NULL;
}

/* Returns false if the trial has stopped, because a library's variables could keep a guessed reply. */
static bool prepare_for_rounds(const struct borrowed_keys *borrowed, const struct script_request *q) {
    if (borrowed->seed == 0) return true;
    memcpy(q->vm->random, &borrowed->seed, sizeof(q->vm->random));
    return q->eval || !upvalues_hold_data(q->vm->L, q->function) ||
           !borrowed->want_all_values(borrowed->owner);
}

void run_script(struct runner *r, struct call *call, const struct script_request *q) {
    const char *error = cannot_begin(r, call, q);
    if (error) {
        resp_error(call->reply, error);
        return;
    }
    /* No trial can undo what a function does to its library's variables. */
    bool may_repeat =
        q->eval || !exec_may_repeat_scripts(r->parts.exec) || !upvalues_hold_data(q->vm->L, q->function);
    if (!may_repeat) exec_trial_forgo_repeat(r->parts.exec);
    if ((!may_repeat && trial_has_failed(call->keyspace) && call->keyspace->trial->must_repeat) ||
        (unlikely(call->keyspace->borrowed != NULL) && !prepare_for_rounds(call->keyspace->borrowed, q))) {
        resp_null(call->reply);
        return;
    }
    /* A digest may grow the Lua stack, so outside lua_pcall it must not meet the script's memory limit. */
    uint64_t variables =
        may_repeat || !keyspace_has_cold_values(call->keyspace) ? 0 : upvalues_digest(q->vm->L, q->function);
    bool is_stateless =
        q->eval || (replies_pile_up(call->keyspace) && !upvalues_hold_data(q->vm->L, q->function));
    struct session *s = &r->session;
    begin(r, q->vm, call);
    r->is_stateless = is_stateless;
    r->request = q;
    r->name = q->name;
    r->flags = q->flags;
    (void)check_slot(r, call); /* the declared keys fix the slot before any key is used */
    r->eval = q->eval;
    r->read_only = q->read_only || (q->flags & SCRIPT_NO_WRITES);
    r->no_memory = is_out_of_memory(r, call);
    s->db = call->session->db;
    s->db_index = call->session->db_index;
    s->user = call->session->user;
    s->wait_position = call->session->wait_position; /* WAIT and WAITAOF count the caller's earlier writes */
    s->stream_position = call->session->stream_position;
    s->key_share = call->session->key_share;
    if (s->key_share != KEY_SHARE_UNKNOWN)
        r->rules = (struct shard_rules){.exec = r->parts.exec,
                                        .script = call,
                                        .keys = call->argv + q->first_key,
                                        .key_count = q->key_count};
    write_digests_begin(&r->digests, call->session);
    s->reply.proto = 2;
    s->flags =
        SESSION_INTERNAL |
        (call->session->flags & (SESSION_PRIMARY | SESSION_READONLY | SESSION_NO_TOUCH | SESSION_RESTRICTED));
    exec_inner_begin(&r->inner, r->parts.exec, call, s);
    r->began = r->inner.cycles_began;
    int64_t timeout_us = busy_threshold_us(r);
    if (timeout_us) interrupt_after(r, r->began, timeout_us);
    bool owns_trial = !q->declares_keys && !(call->flags & CALL_IN_EXEC) &&
                      exec_trial_begin_for(r->parts.exec, call, may_repeat);
    if (trial_has_failed(call->keyspace)) begin_look_ahead(r);

    lua_State *L = r->vm->L;
    if (!may_repeat && call->keyspace->trial && (r->variables = variables) == 0)
        exec_trial_forgo_undo(r->parts.exec);
    r->mark = resp_mark(call->reply);
    bool widened = keyspace_widen_room(call->keyspace, !r->read_only);
    lua_pushvalue(L, VM_SLOT_ON_ERROR);
    lua_pushvalue(L, VM_SLOT_RUN);
    int status = lua_pcall(L, 0, 0, -2);
    keyspace_restore_room(call->keyspace, widened);
    end(r);
    if (call->flags & CALL_IN_EXEC) follow_variables(r, L);
    r->variables = 0;
    if (status != 0) {
        end_watch(r);
        resp_truncate(call->reply, r->mark);
        if (!trial_has_failed(call->keyspace) && !r->unfit_bytes) reply_failure(r);
        buf_recycle(&r->reply);
    }
    lua_settop(L, VM_SLOTS);
    tidy(r);
    if (s->key_share != KEY_SHARE_UNKNOWN) shard_rules_end(&r->rules);
    bool is_undone = owns_trial && !exec_trial_end(r->parts.exec);
    exec_inner_end(&r->inner);
    if (is_undone)
        exec_trial_refuse(r->parts.exec, call, r->mark);
    else if (unlikely(r->unfit_bytes))
        exec_take_back_script(r->parts.exec, call, r->unfit_bytes);
    unit_route(call->keyspace, true, true);
    if (r->has_effects) call->flags &= ~(uint32_t)CALL_READS_ONLY;
    call->flags |= CALL_COUNTED;
    clear_reply(&s->reply);
}

bool run_library(struct runner *r, struct vm *vm, struct call *call) {
    lua_State *L = vm->L;
    bool replayed = call == NULL || (call->flags & CALL_REPLAYED);
    begin(r, vm, call);
    r->began = clock_cycles();
    r->loading = true;
    if (!replayed) interrupt_after(r, r->began, LIBRARY_US);
    int status = lua_pcall(L, 0, 0, 0);
    end(r);
    r->loading = false;
    return status == 0;
}
