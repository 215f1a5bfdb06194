/* Counts long replies, and refuses a read whose reply the process could not survive. Handlers do not help:
 *
 *      the writer needs a chunk ─► may_grow says no ─► it discards the rest ─► an error replaces the reply */
#include "server/ds/pace.h"
#include "server/exec/connection_halt.h"
#include "server/exec/exec_int.h"
#include "server/keyspace/request/replies.h"

/* A request that has written must run to its end. Scripts have a memory limit of their own. */
static bool may_refuse(const struct exec *x, const struct call *call) {
    return call->session == x->running && session_uses_headroom(call->session) &&
           (call->spec->flags & COMMAND_READONLY) && !(call->spec->acl & ACL_SCRIPTING) &&
           !(call->flags & CALL_AGAIN) &&
           !(call->flags & CALL_IN_EXEC && x->exec_flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE));
}

/* A sliced command that overflows runs again at once, and is judged then. */
static bool may_grow(void *owner, const struct resp_writer *w, size_t len) {
    const struct exec *x = owner;
    const struct call *call = x->current;
    if (pace_is_on()) return replies_may_grow(x->keyspace, resp_writer_memory(w), len);
    return call == NULL || w != &call->session->reply ||
           replies_may_grow(x->keyspace, session_reply_memory(call->session), len) || !may_refuse(x, call);
}

/* A reply that only refers to values allocates nothing, but keeps them in memory after they go to disk. */
static bool keeps_too_many_values(const struct exec *x, const struct call *call) {
    return x->keyspace->disk && call->reply->lent_bytes && may_refuse(x, call) &&
           !replies_may_grow(x->keyspace, call->session->unsent_bytes + call->reply->lent_bytes, 0);
}

/* A refusal closes the connection. So a proxy first moves the request off a connection that its clients
 * share. EXEC skips its other commands, and then halts as a whole. */
static void refuse_or_halt(struct call *call) {
    struct session *s = call->session;
    if (!exec_may_halt(s) || !(s->flags & SESSION_HALTS_WAITS)) {
        session_refuse_reply(call->keyspace, s);
        return;
    }
    resp_pool_step(s->reply.pool, UINT32_MAX); /* frees the abandoned reply */
    s->reply.pool->fresh_bytes = 0;
    if (!exec_halt(call)) s->flags |= SESSION_REPLY_REFUSED;
}

void long_replies_settle(struct exec *x, struct call *call, size_t output_before) {
    struct session *s = call->session;
    if (call->reply != &s->reply || s->reply.limit_mb) return;
    if (s->reply.discards || keeps_too_many_values(x, call)) {
        wait_cancel(s->wait);
        call->flags &= ~(uint32_t)(CALL_BLOCKED | CALL_HAS_TASK);
        resp_truncate(&s->reply, resp_mark_at(&s->reply, output_before));
        refuse_or_halt(call);
    }
    session_note_replies(x->keyspace, s);
}

void exec_limit_replies(struct exec *x, struct resp_pool *pool) {
    pool->may_grow = may_grow;
    pool->owner = x;
}
