/* Yielding of long scripts. A script cannot be cut into slices, so its request runs on a fiber, which can
 * return to the event loop in the middle of the script.
 *
 *      exec_run_request ─► fiber: dispatch … script … exec_yield ─► event loop: other clients get BUSY
 *                                       ▲                               │
 *                                       └───── exec_resume_yielded ◄────┘
 *
 * A script of any length, also one inside EXEC, thus stays one request: its write unit, the commit gate,
 * statistics and the reply are handled by the same code in the same order as for any other command.
 *
 * Invariants: at most one request is suspended. While it is, its write unit stays open, no other request
 * changes data, no key expires, and the time that the script sees is frozen. */
#include "common/base/fiber.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/exec/exec_int.h"
#include "server/exec/request_clock.h"
#include "server/exec/trials.h"
#include "server/keyspace/request/waiting.h"

void yield_init(struct yield_state *y) {
    *y = (struct yield_state){0};
}

void yield_deinit(struct yield_state *y) {
    must(!y->suspended);
    if (y->fiber) fiber_destroy(&y->fiber);
}

void exec_allow_yield(struct exec *x) {
    x->yield.allowed = true;
}

bool exec_may_yield(const struct exec *x) {
    return x->yield.fiber && fiber_inside(x->yield.fiber) &&
           !(x->yield.call.session->flags & SESSION_PRIMARY);
}

bool exec_has_yielded(const struct exec *x) {
    return unlikely(x->yield.suspended) && !fiber_inside(x->yield.fiber);
}

bool exec_session_has_yielded(const struct exec *x, const struct session *s) {
    return x->yield.suspended && x->yield.call.session == s;
}

bool exec_is_listening(const struct exec *x) {
    return x->yield.listens && !(x->yield.call.session->flags & SESSION_CLOSE_NOW);
}

bool exec_listener_is_orphaned(const struct exec *x) {
    return exec_has_yielded(x) && x->yield.listens && !exec_is_listening(x);
}

void exec_stop_listening(struct exec *x) {
    x->yield.listens = false;
}

/* --- on the main stack --- */

static void run(void *arg) {
    struct exec *x = arg;
    exec_dispatch(x, &x->yield.call);
}

/* Copies the arguments of a suspended request: the input buffer and the precomputed key hashes are only valid
 * until the end of the turn. */
static void copy_arguments(struct yield_state *y) {
    struct call *call = &y->call;
    size_t bytes = (size_t)call->argc * sizeof(struct slice);
    for (int i = 0; i < call->argc; i++)
        bytes += call->argv[i].len;
    must(y->words == NULL);
    y->words = mem_alloc(bytes);
    char *at = (char *)(y->words + call->argc);
    for (int i = 0; i < call->argc; i++) {
        if (call->argv[i].len) memcpy(at, call->argv[i].ptr, call->argv[i].len);
        y->words[i] = (struct slice){at, call->argv[i].len};
        at += call->argv[i].len;
    }
    call->argv = y->words;
    call->hashes = KEY_HASHES_NONE;
}

void yield_run(struct exec *x, struct call *call) {
    struct yield_state *y = &x->yield;
    if (!y->suspended) {
        request_clock_make_room(x->keyspace,
                                call->spec->id == CMD_EXEC ? multi_script_count(call->session) : 1);
        call->now_ms = x->keyspace->now_ms;
    }
    if (!y->allowed || y->suspended) {
        exec_dispatch(x, call);
        return;
    }
    if (y->fiber == NULL) y->fiber = fiber_create();
    y->call = *call;
    if (likely(fiber_run(y->fiber, run, x))) return;
    copy_arguments(y);
    y->suspended = true;
    if (!y->listens) wait_begin(x->keyspace, y->call.session, (struct wait){.kind = WAIT_FOR_SCRIPT});
    exec_look_at_switches(x);
}

bool exec_run_yielding(struct exec *x, void (*work)(void *arg), void *arg) {
    struct yield_state *y = &x->yield;
    must(!y->suspended);
    exec_look_at_switches(x);
    if (!y->allowed) {
        work(arg);
        return true;
    }
    if (y->fiber == NULL) y->fiber = fiber_create();
    y->call = (struct call){.session = &x->no_client};
    if (likely(fiber_run(y->fiber, work, arg))) return true;
    y->suspended = true;
    exec_look_at_switches(x);
    return false;
}

/* Runs the suspended request until it ends (true) or yields again (false). */
static bool resume_fiber(struct exec *x) {
    struct yield_state *y = &x->yield;
    struct session *s = y->call.session;
    must(y->suspended && !fiber_inside(y->fiber));
    wait_cancel(s->wait);
    exec_look_at_switches(x);
    bool done = fiber_resume(y->fiber);
    if (!done) {
        if (!y->listens) wait_begin(x->keyspace, s, (struct wait){.kind = WAIT_FOR_SCRIPT});
        return false;
    }
    x->running = NULL;
    y->suspended = false;
    if (s->numbering) numbered_after(x->receipts, &y->call, false);
    exec_end_run(x);
    mem_free(y->words);
    y->words = NULL;
    exec_look_at_switches(x);
    session_output_pending(s);
    return true;
}

void exec_resume_yielded(struct exec *x) {
    struct session *s = x->yield.call.session;
    if (!resume_fiber(x)) return;
    if (s->ops && s->ops->resume) s->ops->resume(s);
    if (waiting_ready(x->keyspace)) blocking_serve(x);
}

void yield_deliver_request(struct exec *x, const struct slice *argv, int argc) {
    must(x->yield.listens);
    x->yield.heard = argv;
    x->yield.heard_count = argc;
    resume_fiber(x);
}

/* --- on the fiber --- */

bool exec_listen(struct exec *x, const struct slice **argv, int *argc) {
    struct yield_state *y = &x->yield;
    y->heard = NULL;
    y->listens = true;
    exec_yield(x);
    y->listens = false;
    *argv = y->heard;
    *argc = y->heard_count;
    return y->heard != NULL;
}

void exec_yield(struct exec *x) {
    struct yield_state *y = &x->yield;
    struct keyspace *ks = x->keyspace;
    const struct session *running = x->running;
    const struct call *current = x->current;
    int64_t now_ms = ks->now_ms, slept_ms = ks->slept_ms;
    exec_trial_forgo_undo(x); /* the request's bytes are consumed */
    if (x->receipts) numbered_before_yield(x->receipts);
    ks->paused = true; /* no key may expire under the script */
    x->running = NULL;
    x->current = NULL;
    fiber_yield(y->fiber);
    keyspace_set_now(ks, now_ms);
    ks->slept_ms = slept_ms;
    exec_keep_still(x, x->still); /* recomputes `paused`, because the lease may have changed */
    x->running = running;
    x->current = current;
}
