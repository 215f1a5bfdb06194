/* The hooks of dispatch itself: what a session's own state allows, and queueing in MULTI. CLIENT PAUSE is in
 * pause.c. */
#include "common/commands/surplus.h"
#include "server/exec/exec_int.h"
#include "server/exec/options.h"
#include <stdio.h>

/* --- EXEC stands for the commands that it will run --- */

static bool is_exec(const struct command_spec *spec) {
    return spec->id == CMD_EXEC;
}

static struct exec_verdict add_queued_flags(void *owner, struct call *call) {
    if (call->argc > 1) /* its conditions read keys */
        call->command_flags =
            (call->command_flags | COMMAND_READONLY) & ~(uint64_t)(COMMAND_STALE | COMMAND_LOADING);
    call->command_flags = multi_exec_flags(call->session, call->command_flags);
    return EXEC_PASS;
}

/* --- refusals --- */

static bool is_protected(const struct command_spec *spec) {
    unsigned id = spec->id;
    return id == CMD_DEBUG || id == CMD_MODULE_LOAD || id == CMD_MODULE_LOADEX || id == CMD_MODULE_UNLOAD;
}

#define PROTECTED_ERROR(command, option)                                                                     \
    "ERR " command " command not allowed. To allow it, start the server with " option                        \
    " set to local (for clients on its machine) or yes (for all)."

static struct exec_verdict check_protected(void *owner, struct call *call) {
    const struct exec_conf *conf = ((const struct exec *)owner)->conf;
    bool debug = call->spec->id == CMD_DEBUG;
    int protection = debug ? conf->enable_debug_command : conf->enable_module_command;
    if ((call->session->flags & SESSION_INTERNAL) || exec_protected_allows(protection, call->session))
        return EXEC_PASS;
    return exec_refusal(debug ? PROTECTED_ERROR("DEBUG", "enable-debug-command")
                              : PROTECTED_ERROR("MODULE", "enable-module-command"));
}

static struct exec_verdict check_unauthenticated(void *owner, struct call *call) {
    return call->spec->flags & COMMAND_NO_AUTH ? EXEC_PASS : exec_refusal("NOAUTH Authentication required.");
}

static bool is_not_for_multi(const struct command_spec *spec) {
    return spec->flags & COMMAND_NO_MULTI;
}

static struct exec_verdict check_not_in_multi(void *owner, struct call *call) {
    if (!(call->session->flags & SESSION_MULTI)) return EXEC_PASS;
    return exec_refusal("ERR Command not allowed inside a transaction");
}

static bool runs_while_subscribed(unsigned id) {
    switch (id) {
    case CMD_SUBSCRIBE:
    case CMD_UNSUBSCRIBE:
    case CMD_PSUBSCRIBE:
    case CMD_PUNSUBSCRIBE:
    case CMD_SSUBSCRIBE:
    case CMD_SUNSUBSCRIBE:
    case CMD_PING:
    case CMD_QUIT:
    case CMD_RESET: return true;
    default: return false;
    }
}

static struct exec_verdict check_subscribed(void *owner, struct call *call) {
    struct exec *x = owner;
    if (call->session->reply.proto != 2 || runs_while_subscribed(call->spec->id)) return EXEC_PASS;
    snprintf(x->error, sizeof(x->error),
             "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
             "allowed in this context",
             call->spec->name);
    return exec_refusal(x->error);
}

/* --- other states of a session --- */

/* A sentinel or server that asks for data is an ordinary client from then on. */
static struct exec_verdict note_data_access(void *owner, struct call *call) {
    if (call_touches_data(call)) call->session->flags &= ~(uint64_t)SESSION_PEER;
    return EXEC_PASS;
}

static struct exec_verdict queue_command(void *owner, struct call *call) {
    if (!multi_queues(call)) return EXEC_PASS;
    if (command_has_surplus(call->spec, call->argv, call->argc)) return exec_refusal(COMMAND_SURPLUS_ERROR);
    multi_queue(call);
    resp_simple(call->reply, "QUEUED");
    return EXEC_TAKE;
}

/* In import mode, the source decides which keys exist, as a primary does for its replica. */
static struct exec_verdict run_for_import(void *owner, struct call *call) {
    struct keyspace *ks = call->keyspace;
    if (!ks->expire_on_access || !keyspace_imports(ks)) return EXEC_PASS;
    ks->expire_on_access = false;
    exec_run(owner, call);
    ks->expire_on_access = true;
    return EXEC_TAKE;
}

void checks_add_hooks(struct exec *x) {
    const struct exec_hook hooks[] = {
        {HOOK_EXEC_FLAGS, x, .admit = add_queued_flags, .commands = is_exec},
        {HOOK_PROTECTED_COMMANDS, x, .admit = check_protected, .commands = is_protected,
         .sees_replayed = true},
        {HOOK_AUTHENTICATION, x, .admit = check_unauthenticated, .sessions = SESSION_NEEDS_AUTH},
        {HOOK_NOT_IN_MULTI, x, .admit = check_not_in_multi, .commands = is_not_for_multi,
         .sees_replayed = true},
        {HOOK_SUBSCRIBED, x, .admit = check_subscribed, .sessions = SESSION_SUBSCRIBED,
         .sees_replayed = true},
        {HOOK_PEER, x, .admit = note_data_access, .sessions = SESSION_PEER},
        {HOOK_QUEUE_IN_MULTI, x, .admit = queue_command, .sessions = SESSION_MULTI, .sees_replayed = true},
        {HOOK_IMPORT_SOURCE, x, .admit = run_for_import, .sessions = SESSION_IMPORTS},
    };
    for (size_t i = 0; i < sizeof(hooks) / sizeof(hooks[0]); i++)
        exec_add_hook(x, &hooks[i]);
}
