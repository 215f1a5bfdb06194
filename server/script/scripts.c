/* Connects scripting to the server: the option, the BUSY gate and memory statistics. See
 * scripts.h. */
#include "server/script/scripts.h"
#include "commands/command_ids.h"
#include "common/protocol/verbs.h"
#include "server/exec/trials.h"
#include "server/pubsub/pubsub.h"

/* --- options --- */

static void scripts_register_options(void *s, struct conf *conf) {
    static const struct conf_option options[] = {
        CONF_OPT_INT64("busy-reply-threshold", struct scripts, conf.busy_ms, 0, INT64_MAX, "5000",
                       .alias = "lua-time-limit"),
    };
    conf_register(conf, options, CONF_COUNT(options), s, s);
}

/* --- BUSY --- */

static bool is_busy(void *owner) {
    return exec_has_yielded(((const struct scripts *)owner)->runner.parts.exec);
}

/* Whether this is a SHUTDOWN that would save. The writes of a half-finished script must not be saved. */
static bool saves(const struct call *call) {
    if (call->spec->id != CMD_SHUTDOWN) return false;
    for (int i = 1; i < call->argc; i++)
        if (slice_is(call->argv[i], "nosave") || slice_is(call->argv[i], "abort")) return false;
    return true;
}

/* A refusal would break the downlink, and with it the subscriptions of all its clients. */
static bool maintains_downlink(const struct call *call) {
    return pubsub_reports_counts(call->session) &&
           (call->spec->route_kind == ROUTE_KIND_SUBSCRIPTION ||
            (call->spec->id == CMD_CLIENT_CAPA && verb_is(call->argv, call->argc, VERB_SUBSCRIBERS)));
}

static struct exec_verdict check_busy(void *owner, struct call *call) {
    const struct scripts *s = owner;
    if ((call->command_flags & COMMAND_ALLOW_BUSY) && !saves(call)) return EXEC_PASS;
    if (maintains_downlink(call)) return EXEC_PASS;
    return exec_refusal(runner_busy_error(&s->runner));
}

static bool is_scripting(const struct command_spec *spec) {
    return spec->acl & ACL_SCRIPTING;
}

static uint64_t command_flags(struct scripts *s, const struct call *call) {
    switch (call->spec->id) {
    case CMD_EVAL:
    case CMD_EVAL_RO:
    case CMD_EVALSHA:
    case CMD_EVALSHA_RO: return eval_command_flags(&s->eval, call);
    case CMD_FCALL:
    case CMD_FCALL_RO: return functions_command_flags(&s->functions, call);
    default: return call->spec->flags;
    }
}

/* A script declares by itself whether it writes or needs memory. */
static struct exec_verdict set_flags(void *owner, struct call *call) {
    call->command_flags = command_flags(owner, call);
    return EXEC_PASS;
}

static bool may_use_undeclared_keys(void *owner, const struct command_spec *spec, const struct slice *argv) {
    const struct scripts *s = owner;
    switch (spec->id) {
    case CMD_EVAL:
    case CMD_EVAL_RO: return !eval_declares_keys(&s->eval, argv[1], true);
    case CMD_EVALSHA:
    case CMD_EVALSHA_RO: return !eval_declares_keys(&s->eval, argv[1], false);
    default: return spec->id == CMD_FCALL || spec->id == CMD_FCALL_RO;
    }
}

void scripts_start(struct scripts *s, const struct run_parts *parts, struct libraries *libraries) {
    struct run_parts own = *parts;
    own.threshold_ms = &s->conf.busy_ms;
    runner_init(&s->runner, &own);
    eval_init(&s->eval, &s->runner);
    functions_init(&s->functions, &s->runner, libraries);
    exec_add_hook(parts->exec, &(struct exec_hook){HOOK_SCRIPT_FLAGS, s, .admit = set_flags,
                                                   .commands = is_scripting, .sees_replayed = true});
    exec_add_hook(parts->exec, &(struct exec_hook){HOOK_BUSY_SCRIPT, s, is_busy, .admit = check_busy});
    exec_set_script_test(parts->exec, may_use_undeclared_keys, s);
    if (s->runner.alarm.made) exec_allow_yield(parts->exec);
    s->started = true;
}

static void bind_commands(void *self, struct exec *exec) {
    struct scripts *s = self;
    exec_bind(exec, eval_bindings, &s->eval);
    exec_bind(exec, function_bindings, &s->functions);
}

void scripts_deinit(struct scripts *s) {
    if (!s->started) return;
    eval_deinit(&s->eval);
    functions_deinit(&s->functions);
    runner_deinit(&s->runner);
    s->started = false;
}

/* Kills a yielded script. None of its writes are kept. */
static void scripts_abandon(void *self) {
    struct scripts *s = self;
    struct exec *exec = s->runner.parts.exec;
    if (!exec_has_yielded(exec)) return;
    runner_abandon(&s->runner);
    while (exec_has_yielded(exec))
        exec_resume_yielded(exec);
}

void scripts_memory(const struct scripts *s, struct scripts_memory *out) {
    *out = (struct scripts_memory){
        .eval_vm = s->eval.vm ? s->eval.vm->bytes : 0,
        .eval_scripts = s->eval.bytes,
        .eval_count = s->eval.scripts.count,
        .evicted = s->eval.evicted,
        .function_vm = s->functions.vm ? s->functions.vm->bytes : 0,
        .function_libraries = s->functions.set.bytes,
        /* A library from a file is compiled only at its first use. */
        .library_count = s->functions.texts ? s->functions.texts->count : 0,
        .function_count = s->functions.set.functions.count,
    };
}

static bool has_much_garbage(void *self) {
    const struct scripts *s = self;
    return vm_has_much_garbage(s->eval.vm) || vm_has_much_garbage(s->functions.vm);
}

static void collect_idle(void *self, struct loop *loop) {
    struct scripts *s = self;
    if (!has_much_garbage(s) || is_busy(s)) return;
    runner_collect_idle(&s->runner, s->eval.vm, true);
    runner_collect_idle(&s->runner, s->functions.vm, false);
}

static void reset_stats(void *self) {
    ((struct scripts *)self)->eval.evicted = 0;
}

const struct module scripts_module = {
    .reset_stats = reset_stats,
    .options = scripts_register_options,
    .bind = bind_commands,
    .needs_ticks = has_much_garbage,
    .step[STAGE_TICK] = collect_idle,
    .stop_begins = scripts_abandon,
};
