/* Counts long replies, and takes back a read whose reply the process could not survive. Handlers do not help:
 *
 *      the writer needs a chunk ─► may_grow says no ─► it discards the rest ─┬─► the request waits for room
 *                                                                            └─► an error replaces the reply
 */
#include "common/memory/facts.h"
#include "server/ds/pace.h"
#include "server/exec/connection_halt.h"
#include "server/exec/exec_int.h"
#include "server/exec/reply_forecast.h"
#include "server/keyspace/request/replies.h"
#include <sys/param.h>

#define SCRIPT_COPIES 2 /* a reply is in Lua and in a writer at the same time */

/* A request that has written must run to its end. */
static bool may_refuse(const struct exec *x, const struct call *call) {
    bool reads = call->spec->acl & ACL_SCRIPTING ? call->flags & CALL_READS_ONLY
                                                 : call->spec->flags & COMMAND_READONLY;
    return reads && call->session == x->running && session_uses_headroom(call->session) &&
           !(call->flags & CALL_IN_EXEC && x->exec_flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE));
}

/* A named request is not held, because it has its receipt already. Nor is a request that was woken from a
 * block, because it is still in its former wait. */
static bool may_hold(const struct exec *x, const struct call *call) {
    return call->session == x->running && session_uses_headroom(call->session) && !call_is_never_held(call) &&
           call->keyspace->borrowed == NULL && !(call->session->flags & SESSION_NAMED) &&
           !(call->flags & CALL_AGAIN);
}

/* A query may have moved its cursor. */
static bool is_repeatable(const struct exec *x, const struct call *call) {
    return may_refuse(x, call) && may_hold(x, call) && !(call->spec->acl & ACL_SEARCH);
}

static bool has_room(struct exec *x, const struct session *waiter, size_t bytes, size_t more) {
    return replies_may_grow(x->keyspace, bytes, more) &&
           reply_backpressure_has_room(&x->replies, waiter, bytes, more);
}

/* `call` is the script, which is writing its result, or one of its commands. */
static bool script_reply_may_grow(struct exec *x, const struct call *call, size_t bytes, size_t len) {
    struct call *script = x->find_repeatable_script ? x->find_repeatable_script(x->script_owner) : NULL;
    if (script == NULL || !may_hold(x, script)) return true;
    bool fits = reply_backpressure_has_room(&x->replies, script->session, bytes,
                                            len + (call == script ? 0 : (SCRIPT_COPIES - 1) * bytes));
    if (call == script || !fits) script->flags |= CALL_READS_ONLY;
    return fits;
}

/* A sliced command that overflows runs again at once, and is judged then. */
static bool may_grow(void *owner, const struct resp_writer *w, size_t len) {
    struct exec *x = owner;
    const struct call *call = x->current;
    if (pace_is_on()) return has_room(x, NULL, resp_writer_memory(w), len);
    if (call == NULL || w != &call->session->reply) return true;
    size_t bytes = session_reply_memory(call->session);
    if (bytes + len <= SHORT_REPLIES_BYTES) return true;
    if (call->flags & CALL_IN_SCRIPT || call->spec->acl & ACL_SCRIPTING)
        return script_reply_may_grow(x, call, bytes, len);
    /* Woken readers cannot wait, and all run in one turn. So each must leave room for a second reply of its
     * size. */
    if (call->flags & CALL_AGAIN && replies_pile_up(x->keyspace)) len += bytes;
    return !may_refuse(x, call) || has_room(x, is_repeatable(x, call) ? call->session : NULL, bytes, len);
}

/* --- requests that cannot be repeated --- */

static bool has_forecasts(void *exec) {
    struct exec *x = exec;
    if (likely(x->forecasts.count == 0)) return false;
    if (!replies_pile_up(x->keyspace)) reply_forecasts_clear(&x->forecasts);
    return x->forecasts.count > 0;
}

static struct reply_forecast forecast_of(const struct exec *x, const struct call *request) {
    struct reply_forecast sum = {.may_be_refused_later = true};
    struct call command = *request;
    reply_forecast_add(&sum, &x->forecasts, &command);
    for (size_t i = 0; request->spec->id == CMD_EXEC && i < session_multi_count(request->session); i++) {
        command.spec = session_multi_at(request->session, i, &command.argv, &command.argc);
        reply_forecast_add(&sum, &x->forecasts, &command);
    }
    return sum;
}

static struct exec_verdict admit_by_forecast(void *exec, struct call *call) {
    struct exec *x = exec;
    if (call->flags & CALL_PROBE || is_repeatable(x, call)) return EXEC_PASS;
    struct reply_forecast forecast = forecast_of(x, call);
    if (reply_backpressure_has_room(&x->replies, call->session, 0, forecast.bytes)) return EXEC_PASS;
    if (exec_halt_wait(call) || reply_backpressure_hold(&x->replies, call->session, forecast.bytes))
        return EXEC_TAKE;
    if (forecast.may_be_refused_later) return EXEC_PASS;
    session_refuse_reply(call->keyspace, call->session);
    exec_count_error(x, call->reply->error_code);
    return EXEC_TAKE;
}

/* The hook is added late, so that it costs nothing on a server whose replies never pile up. */
static void learn_forecast(struct exec *x, const struct call *call, size_t bytes) {
    size_t copies = call->spec->acl & ACL_SCRIPTING ? SCRIPT_COPIES : 1;
    reply_forecasts_learn(&x->forecasts, call, (struct reply_forecast){copies * bytes, may_refuse(x, call)});
    if (hook_at(x, HOOK_LONG_REPLIES)->rank == HOOK_NONE)
        exec_add_hook(x,
                      &(struct exec_hook){HOOK_LONG_REPLIES, x, has_forecasts, .admit = admit_by_forecast});
}

/* --- after the handler --- */

/* A reply that only refers to values allocates nothing, but keeps them in memory after they go to disk. */
static bool keeps_too_many_values(const struct exec *x, const struct call *call) {
    return x->keyspace->disk && call->reply->lent_bytes && may_refuse(x, call) &&
           !replies_may_grow(x->keyspace, call->session->unsent_bytes + call->reply->lent_bytes, 0);
}

/* A refusal closes the connection. So a proxy first moves the request off a connection that its clients
 * share. EXEC skips its other commands, and then halts as a whole. `awaited_bytes` is 0 if the request cannot
 * wait. */
static void hold_refuse_or_halt(struct exec *x, struct call *call, size_t awaited_bytes) {
    struct session *s = call->session;
    resp_pool_step(s->reply.pool, UINT32_MAX); /* frees the abandoned reply */
    s->reply.pool->fresh_bytes = 0;
    if (exec_may_halt(s) && s->flags & SESSION_HALTS_WAITS && !(call->flags & CALL_AGAIN)) {
        if (!exec_halt(call)) s->flags |= SESSION_REPLY_REFUSED;
    } else if (awaited_bytes == 0 || !reply_backpressure_hold(&x->replies, s, awaited_bytes)) {
        session_refuse_reply(call->keyspace, s);
    }
}

bool long_replies_settle(struct exec *x, struct call *call, size_t output_before) {
    struct session *s = call->session;
    if (call->reply != &s->reply || s->reply.limit_mb) return true;
    size_t bytes = bytes_above(resp_writer_bytes(&s->reply), output_before + s->reply.lent_bytes);
    bool may_repeat = is_repeatable(x, call), overflowed = s->reply.discards;
    if (overflowed || keeps_too_many_values(x, call)) {
        if (!(call->flags & CALL_AGAIN)) wait_cancel(s->wait);
        call->flags &= ~(uint32_t)(CALL_BLOCKED | CALL_HAS_TASK);
        resp_truncate(&s->reply, resp_mark_at(&s->reply, output_before));
        hold_refuse_or_halt(x, call, overflowed && may_repeat ? MAX(bytes, SHORT_REPLIES_BYTES) : 0);
    }
    session_note_replies(x->keyspace, s);
    if (!may_repeat && bytes > SHORT_REPLIES_BYTES && call->spec->id != CMD_EXEC && x->replies.keyspace &&
        replies_pile_up(x->keyspace))
        learn_forecast(x, call, bytes);
    if (!(call->flags & CALL_IN_EXEC)) reply_backpressure_done(&x->replies, s);
    return !(overflowed && session_is_held(s));
}

void exec_take_back_script(struct exec *x, struct call *call, size_t reply_bytes) {
    hold_refuse_or_halt(x, call, SCRIPT_COPIES * reply_bytes);
    if (!session_is_held(call->session)) return;
    x->stats[call->spec->id].calls--; /* this run is about to be counted */
    x->totals.commands--;
}

void exec_before_script_copies(struct exec *x, size_t reply_bytes) {
    reply_backpressure_before_copy(&x->replies, reply_bytes);
}

/* --- setup --- */

void exec_hold_long_replies(struct exec *x, struct compactor *compactor) {
#ifndef TORC_SANITIZED
    reply_backpressure_init(&x->replies, x->keyspace, compactor);
#endif
}

void exec_limit_script_replies(struct exec *x, struct call *(*find)(void *owner), void *owner) {
    x->find_repeatable_script = find;
    x->script_owner = owner;
}

void exec_limit_replies(struct exec *x, struct resp_pool *pool) {
    pool->may_grow = may_grow;
    pool->owner = x;
}
