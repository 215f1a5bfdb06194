/* WAIT and WAITAOF.
 *
 *      WAIT ─► blocked, and listed in `blocked` ─► an ACK or an fsync ─► the command runs again
 *
 * A session waits for all writes before its last command, including those of other clients. A proxy can
 * therefore wait for a client's writes on a separate connection, by sending a PING there first. */
#include "server/repl/primary/wait.h"
#include "commands/command_ids.h"
#include "server/keyspace/request/block.h"

static const char no_replica[] = " cannot be used with replica instances. Please also note that writes to "
                                 "replicas are just local and are not "
                                 "propagated.";

static void park(struct call *call, int64_t until_ms, void (*answer)(void *owner, struct session *s)) {
    struct waits *w = call->module;
    call_block(call, &(struct block){.until_ms = until_ms,
                                     .timed_out = answer,
                                     .kind = WAIT_FOR_ACKS,
                                     .queue = &w->blocked,
                                     .owner = w});
    if (call->flags & CALL_BLOCKED) w->wants_acks = true;
}

/* --- WAIT --- */

static void answer_wait(void *owner, struct session *s) {
    const struct waits *w = owner;
    resp_int(&s->reply, (int64_t)replicas_count_acked(w->parts.replicas, s->stream_position, false));
}

static void cmd_wait(struct call *call) {
    struct waits *w = call->module;
    int64_t replicas, until_ms;
    if (w->parts.keyspace->follows) {
        resp_errorf(call->reply, "ERR WAIT%s", no_replica);
        return;
    }
    if (!call_int64(call, 1, &replicas) || !call_block_milliseconds(call, 2, &until_ms)) return;
    if ((int64_t)replicas_count_acked(w->parts.replicas, call->session->stream_position, false) >= replicas)
        answer_wait(w, call->session);
    else
        park(call, until_ms, answer_wait);
}

/* --- WAITAOF --- */

static bool is_synced(const struct waits *w, const struct session *s) {
    const struct aof *a = w->parts.aof;
    return a->state == AOF_ON && a->published && a->journal.synced >= s->wait_position;
}

static void answer_waitaof(void *owner, struct session *s) {
    const struct waits *w = owner;
    resp_array(&s->reply, 2);
    resp_int(&s->reply, is_synced(w, s));
    resp_int(&s->reply, (int64_t)replicas_count_acked(w->parts.replicas, s->stream_position, true));
}

static void cmd_waitaof(struct call *call) {
    struct waits *w = call->module;
    const struct session *s = call->session;
    int64_t local, replicas, until_ms;
    if (!call_int64_range(call, 1, 0, 1, &local, NULL) ||
        !call_int64_range(call, 2, 0, INT64_MAX, &replicas, "ERR value is out of range, must be positive") ||
        !call_block_milliseconds(call, 3, &until_ms))
        return;
    if (w->parts.keyspace->follows) {
        resp_errorf(call->reply, "ERR WAITAOF%s", no_replica);
        return;
    }
    if (local && w->parts.aof->state != AOF_ON) {
        resp_error(call->reply,
                   "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.");
        return;
    }
    bool there = (int64_t)replicas_count_acked(w->parts.replicas, s->stream_position, true) >= replicas;
    if (there && (!local || is_synced(w, s)))
        answer_waitaof(w, call->session);
    else
        park(call, until_ms, answer_waitaof);
}

const struct command_binding wait_bindings[] = {
    {CMD_WAIT, cmd_wait}, {CMD_WAITAOF, cmd_waitaof}, COMMAND_BINDINGS_END};

/* --- turns --- */

static bool has_changed(struct waits *w) {
    const struct aof *a = w->parts.aof;
    bool on = a->state == AOF_ON && a->published;
    bool changed = w->acks_changed || w->synced != a->journal.synced || w->was_on != on;
    w->acks_changed = false;
    w->synced = a->journal.synced;
    w->was_on = on;
    return changed;
}

void waits_turn(struct waits *w) {
    if (likely(wait_first(&w->blocked) == NULL)) return;
    if (w->wants_acks && !w->parts.keyspace->paused) {
        replicas_request_acks(w->parts.replicas);
        w->wants_acks = false;
    }
    if (!has_changed(w)) return;
    WAIT_EACH(wait, &w->blocked) exec_try_again(w->parts.exec, wait->session);
}

void waits_fail_all(struct waits *w, const char *error) {
    WAIT_EACH(wait, &w->blocked) exec_refuse(w->parts.exec, wait->session, error);
}

void waits_init(struct waits *w, const struct waits_parts *parts) {
    w->parts = *parts;
}
