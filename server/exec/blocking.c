/* Running blocked commands again, and answering those that are not served.
 *
 *      a command ran ─► keys are ready ─► waiting_serve ─► try_again ─┬─► replied: its session goes on
 *          ▲                                                          └─► blocked once more: keeps its place
 *          └── before the next request of the batch, as many rounds as it takes
 *
 * A blocked command is counted once, when it is answered, with all the time that its attempts took; observers
 * hear of its beginning at the first attempt and of its end with the answer. What it writes is a unit of its
 * own, behind the unit that woke it. */
#include "commands/command_ids.h"
#include "common/base/clock.h"
#include "server/exec/exec_int.h"
#include "server/keyspace/disk/large_claims.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/request/block.h"
#include "server/keyspace/request/waiting.h"
#include "server/memory/budget/budget.h"
#include <stdio.h>

#define ROOM_RETRY_MS 5

/* The session has its answer. That may tell of whatever woke it, so it waits for the same journal position.
 */
static void answered(struct exec *x, struct session *s, struct resp_mark mark) {
    if (unlikely(x->gate.promised)) commit_gate_saw_all(&x->gate, s);
    wait_answered(s->wait, mark);
}

static void begin_again(struct exec *x, struct call *call, const struct blocked_state *state) {
    exec_begin_call(x, call, state->session, state->argv, state->argc);
    call->flags = CALL_AGAIN;
    call->spec = state->spec;
    call->command_flags = state->spec->flags;
    call->hashes = KEY_HASHES_NONE;
}

static void answer_unserved(struct exec *x, struct blocked_state *state, const char *error);

/* SWAPDB may wake all readers of streams at once, so their reads take turns. */
static __attribute__((noinline)) bool begin_attempt(struct exec *x, struct blocked_state *state) {
    const struct keyspace *ks = x->keyspace;
    struct fetch_pass cold;
    if (waiting_begin_attempt(state, &cold)) return true;
    if (cold.count == 0) return false;
    const char *error = disk_request_refusal(&cold);
    bool lacks_room =
        ks->disk->claimed_bytes - large_claim_client_bytes(ks->disk) > disk_excess_bytes_max(ks) / 2 ||
        (budget_delays(ks->budget, GROWTH_LOAD) && disk_excess_error(ks));
    if (error)
        answer_unserved(x, state, error);
    else if (lacks_room && state->skips_cold_keys)
        waiting_set_retry(state->session->wait, ks->now_ms + ROOM_RETRY_MS);
    else
        waiting_claim_values(state);
    return false;
}

static void try_again(void *owner, struct blocked_state *state) {
    struct exec *x = owner;
    struct session *s = state->session;
    if (unlikely(s->flags & (SESSION_CLOSE_NOW | SESSION_LEFT_IN_HOLD))) return;
    if (unlikely(s->flags & SESSION_SILENT) && state->spec->flags & COMMAND_WRITE) return;
    struct call call;
    begin_again(x, &call, state);
    if (unlikely(hold_skips_blocked(x, &call))) return;
    if (unlikely(x->keyspace->disk != NULL) && state->wait_count && !begin_attempt(x, state)) return;
    if (s->numbering && !numbered_before(x->receipts, s, call.spec, x->yield.suspended)) return;
    struct resp_mark mark = resp_mark(call.reply);
    wait_set_running(s->wait, true);
    x->running = s;
    exec_run_again(x, &call);
    x->running = NULL;
    if (s->numbering) {
        numbered_after(x->receipts, &call, x->yield.suspended);
        exec_end_run(x);
    }
    if (!(call.flags & CALL_BLOCKED)) answered(x, s, mark);
}

void blocking_serve(struct exec *x) {
    struct keyspace *ks = x->keyspace;
    if (unlikely(ks->slept_ms)) keyspace_set_now(ks, ks->now_ms + ks->slept_ms);
    waiting_serve(ks, try_again, x);
}

/* --- without being served --- */

static void answer_unserved(struct exec *x, struct blocked_state *state, const char *error) {
    struct session *s = state->session;
    struct call call;
    begin_again(x, &call, state);
    struct resp_mark mark = resp_mark(call.reply);
    uint32_t errors_before = call.reply->error_count;
    if (error)
        resp_error(call.reply, error);
    else
        block_reply_timeout(s, &(struct block){.null_array = state->null_array,
                                               .timed_out = state->timed_out,
                                               .owner = s->wait->owner});
    call.reply_bytes = resp_writer_bytes(call.reply) - mark.sealed_bytes - mark.offset;
    exec_count(x, &call, state->cycles, call.reply->error_count != errors_before);
    answered(x, s, mark);
}

void exec_try_again(struct exec *x, struct session *s) {
    exec_look_at_switches(x);
    x->cycles = clock_cycles();
    try_again(x, s->wait->blocked);
}

void exec_refuse(struct exec *x, struct session *s, const char *error) {
    answer_unserved(x, s->wait->blocked, error);
}

bool exec_unblock(struct exec *x, struct session *s, bool with_error) {
    if (s->wait == NULL || s->wait->blocked == NULL) return false;
    answer_unserved(x, s->wait->blocked, with_error ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : NULL);
    return true;
}

/* A proxy continues the command at another server, and needs the ids that `$` stood for. It accepts a push in
 * either protocol. */
static void push_waiting_command(const struct blocked_state *state) {
    struct resp_writer *reply = &state->session->reply;
    char head[32];
    resp_raw(reply, head, (size_t)snprintf(head, sizeof(head), ">%d\r\n", state->argc));
    for (int i = 0; i < state->argc; i++)
        resp_bulk_slice(reply, state->argv[i]);
}

void blocking_tell_position(const struct exec_request *r) {
    const struct blocked_state *state = r->session->wait->blocked;
    bool is_relative = false;
    if (r->session->wait->kind != WAIT_FOR_KEY || !(state->spec->flags & COMMAND_READONLY)) return;
    for (int i = 1; i < r->argc; i++)
        is_relative |= slice_eq(r->argv[i], SLICE("$")) || slice_eq(r->argv[i], SLICE("+"));
    if (is_relative) push_waiting_command(state);
}

void exec_refuse_waiting(struct exec *x, const char *(*why)(void *owner, const struct call *call),
                         void *owner) {
    WAIT_EACH(w, &x->keyspace->waiting.for_keys) {
        struct call call;
        begin_again(x, &call, w->blocked);
        const char *error = why(owner, &call);
        if (error == NULL) continue;
        if ((call.spec->flags & COMMAND_READONLY) && (w->session->flags & SESSION_PROXY))
            push_waiting_command(w->blocked);
        answer_unserved(x, w->blocked, error);
    }
}

void exec_run_due(struct exec *x) {
    pause_end_if_over(x);
    hold_end_if_over(x);
    if (unlikely(x->replies.is_busy)) reply_backpressure_review(&x->replies);
    if (waiting_ready(x->keyspace)) {
        exec_look_at_switches(x);
        x->cycles = clock_cycles();
        blocking_serve(x);
    }
    for (struct wait *w; (w = wait_overdue(x->keyspace));) {
        if (w->blocked == NULL) {
            w->timed_out(w);
        } else if (w->due_ms == w->blocked->timeout_ms) {
            answer_unserved(x, w->blocked, NULL);
        } else {
            waiting_set_retry(w, INT64_MAX);
            exec_try_again(x, w->session);
            if (waiting_ready(x->keyspace)) blocking_serve(x);
        }
    }
}

void exec_clock_was_set(struct exec *x, int64_t by_ms) {
    waiting_clock_was_set(x->keyspace, by_ms);
    if (__builtin_add_overflow(x->pause.until_ms, by_ms, &x->pause.until_ms)) x->pause.until_ms = INT64_MAX;
    x->pause.all_since_ms += by_ms;
}

int64_t exec_next_due_ms(const struct exec *x) {
    int64_t next_ms = wait_next_due_ms(x->keyspace);
    /* Nothing wakes the loop when a waiting query or reply gets room. */
    if (unlikely(working_is_awaited(&x->keyspace->working) || x->replies.is_busy) &&
        next_ms > x->keyspace->now_ms)
        next_ms = x->keyspace->now_ms + 1;
    return x->pause.active && x->pause.until_ms < next_ms ? x->pause.until_ms : next_ms;
}
