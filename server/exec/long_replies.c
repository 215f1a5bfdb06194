/* Keeps the replies of reads within the working memory, without any help from their handlers.
 *
 *      the writer needs a chunk ─► may_grow says no ─► it only counts the rest ─► the reply is taken back
 *                                    ┌───────────────────────────────────────────────────┘
 *                                    ├─ its client has earlier replies to read ─► held until they are sent
 *                                    ├─ other requests have the memory ─────────► held until its turn
 *                                    └─ it cannot fit ──────────────────────────► an error
 *
 * A held read runs again. A read inside EXEC cannot, so one transaction may overdraw the budget, and further
 * ones with reads then wait before they begin. */
#include "server/exec/cold_values.h"
#include "server/exec/exec_int.h"
#include "server/exec/halt.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/request/wait.h"
#include "server/keyspace/request/working.h"
#include <sys/param.h>

#define PIPELINE_SHARE 4  /* of the room: beyond it, clients must read their replies before they get more */
#define TURN_MS        10 /* for a resumed read to take the memory that it has waited for */
#define KEPT_BYTES_MIN ((size_t)1 << 20)
#define FEW_WORDS      32 /* a transaction of this size is taken to have a short reply, if its reads are fast */

struct held_read {
    struct working_share share; /* holds nothing; runs unless the read waits for its own client */
    bool is_fetch;              /* it waits only because of keeps_many_values */
};

static bool is_search_query(const struct command_spec *spec) {
    return (spec->acl & ACL_SEARCH) && spec->key_spec_count == 0;
}

/* Queries and scripts have limits of their own, and may have effects. DUMP moves data off a full server. */
static bool is_limited(const struct exec *x, const struct call *call) {
    return call->session == x->running && session_uses_working_memory(call->session) &&
           (call->spec->flags & COMMAND_READONLY) && !(call->spec->acl & ACL_SCRIPTING) &&
           !is_search_query(call->spec) && call->spec->id != CMD_DUMP && !(call->flags & CALL_AGAIN);
}

static bool may_wait(const struct call *call) {
    return !(call->flags & CALL_IN_EXEC) && !(call->session->flags & SESSION_NAMED);
}

/* Replies that only refer to values take no working memory. But they keep those values after they have gone
 * to disk. */
static bool keeps_many_values(const struct session *s) {
    const struct keyspace *ks = s->db->keyspace;
    if (likely(ks->disk == NULL) || (s->flags & SESSION_READS_LATE && !cold_values_buffers_fill_machine(ks)))
        return false;
    size_t most =
        ks->disk->replies_fill_memory ? WORKING_SMALL_BYTES : MAX(cold_values_budget(ks), KEPT_BYTES_MIN);
    return s->unsent_bytes + resp_writer_bytes(&s->reply) > most;
}

/* With less, another chunk is always allowed. So a short read waits for no other client. */
static bool has_much_unread(const struct session *s) {
    return session_reply_memory(s) > SHORT_REPLIES_BYTES / 2 || keeps_many_values(s);
}

/* A proxy's connection to a replica, for example. A wait would delay all its clients, so it may overdraw. */
static bool is_shared_without_halts(const struct session *s) {
    return (s->flags & SESSION_MAY_HALT) && !(exec_may_halt(s) && (s->flags & SESSION_HALTS_WAITS));
}

static bool may_grow(void *owner, const struct resp_writer *w, size_t len) {
    struct exec *x = owner;
    const struct call *call = x->current;
    if (call == NULL || w != &call->session->reply) return true;
    const struct session *s = call->session;
    size_t total = session_reply_memory(s) + len, noted = (size_t)s->working_kb << 10;
    if (total <= SHORT_REPLIES_BYTES || total <= noted || !is_limited(x, call)) return true;

    /* The reply so far is not noted, so it looks like data. */
    struct working_memory *memory = &x->keyspace->working;
    size_t unnoted = total - len > noted ? total - len - noted : 0;
    memory->bytes += unnoted;
    size_t room = memory->room(memory), needed = memory->bytes + len;
    memory->bytes -= unnoted;

    x->replies.denied_bytes = unnoted + len;
    x->replies.denied_room = room;
    /* Values fill the memory of a server with a disk, and cannot leave for a read that does not wait. */
    if (!may_wait(call) && x->keyspace->disk_room == DISK_MAKES_ROOM)
        room += disk_excess_bytes_max(x->keyspace);
    if (!may_wait(call))
        return total <= room + (call->flags & CALL_IN_EXEC ? x->replies.before_exec_bytes : noted);
    if (noted > SHORT_REPLIES_BYTES) return needed <= room / PIPELINE_SHARE;
    if (is_shared_without_halts(s) && total <= room && memory->bytes <= room) return true;
    if (total <= WORKING_SMALL_BYTES && needed <= room + room / PIPELINE_SHARE) return true;
    return needed <= room && (s->id == x->replies.resumed_id || !working_is_awaited(memory));
}

static void held_read_ended(struct wait *w) {
    struct held_read *read = w->owner;
    working_release(&w->keyspace->working, &read->share);
    mem_free(read);
}

static bool hold(struct exec *x, struct call *call, size_t bytes) {
    struct working_memory *memory = &x->keyspace->working;
    bool waits_for_client = has_much_unread(call->session);
    if (!waits_for_client) {
        if (working_judge(memory, &(struct working_share){0}, bytes, true) == WORKING_REFUSE) return false;
        if (bytes > memory->room(memory)) return false; /* its own values must stay while others leave */
        if (call->session->id == x->replies.resumed_id && x->replies.is_hopeless) return false;
        if (!(call->session->flags & SESSION_REPLY_SKIP) && exec_halt_wait(call)) return true;
    }
    struct held_read *read = mem_zalloc(sizeof(*read));
    if (!waits_for_client) working_admit(memory, &read->share, bytes, true);
    wait_begin(
        x->keyspace, call->session,
        (struct wait){WAIT_FOR_HOLD, .owner = read, .queue = &x->replies.held, .ended = held_read_ended});
    return true;
}

/* Returns the memory that the read needs. That includes what its handler had allocated besides the reply, and
 * is never a small amount. Otherwise it would be resumed at once, and overflow again. */
static size_t take_back(struct exec *x, struct call *call, size_t output_before) {
    struct resp_writer *w = call->reply;
    size_t bytes = resp_writer_bytes(w) - w->lent_bytes, *fresh = &w->pool->fresh_bytes;
    size_t memory = resp_writer_memory(w), fresh_before = *fresh;
    wait_cancel(call->session->wait);
    resp_truncate(w, resp_mark_at(w, output_before));
    resp_pool_step(w->pool, UINT32_MAX);
    memory -= resp_writer_memory(w);
    *fresh = fresh_before > memory ? fresh_before - memory : 0;
    bytes -= resp_writer_bytes(w) - w->lent_bytes;
    bytes += bytes / 64; /* for the heads and unused ends of chunks */
    size_t room = keyspace_working_room(&x->keyspace->working);
    bytes = MAX(bytes, x->replies.denied_bytes) + room - MIN(room, x->replies.denied_room);
    return MAX(bytes, WORKING_SMALL_BYTES + 1);
}

bool long_replies_settle(struct exec *x, struct call *call, size_t output_before) {
    struct session *s = call->session;
    bool is_held = false;
    if (call->reply != &s->reply || s->reply.limit_mb) return true;
    if (s->reply.discards) {
        size_t bytes = take_back(x, call, output_before);
        is_held = may_wait(call) && (hold(x, call, bytes) || cold_values_make_room_for_reply(x, call, bytes));
        if (!is_held) resp_error(call->reply, WORKING_MEMORY_ERROR);
        x->keyspace->working.refusals += !is_held;
    }
    if (s->id == x->replies.resumed_id) x->replies.resumed_id = 0;
    session_note_replies(x->keyspace, s);
    return !is_held;
}

bool long_replies_hold_fetch(struct exec *x, struct call *call) {
    struct session *s = call->session;
    if (!session_uses_working_memory(s) || !keeps_many_values(s) || !hold(x, call, 0)) return false;
    ((struct held_read *)s->wait->owner)->is_fetch = true;
    return true;
}

bool exec_awaits_reader(const struct exec *x, const struct session *s) {
    return s->wait && s->wait->queue == &x->replies.held && has_much_unread(s);
}

bool exec_awaits_working_memory(const struct exec *x) {
    return working_is_awaited(&x->keyspace->working) || exec_has_held(x, HOOK_LONG_REPLIES);
}

/* The oldest request gets its turn before further transactions. */
static bool transactions_must_wait(const struct working_memory *memory) {
    size_t room = memory->room(memory);
    return memory->bytes > room || (working_is_awaited(memory) && memory->draining_bytes > room / 2);
}

/* One read at a time gets the free memory. */
void long_replies_resume(struct exec *x) {
    struct keyspace *ks = x->keyspace;
    if (!transactions_must_wait(&ks->working)) hold_release(x, HOOK_LONG_REPLIES);
    if (ks->now_ms > x->replies.resumed_ms + TURN_MS || ks->now_ms < x->replies.resumed_ms)
        x->replies.resumed_id = 0;
    WAIT_EACH(w, &x->replies.held) {
        struct held_read *read = w->owner;
        if (!read->share.runs) {
            if (!(read->is_fetch ? keeps_many_values : has_much_unread)(w->session)) wait_resume(w);
            continue;
        }
        if (x->replies.resumed_id) continue;
        enum working_verdict verdict =
            working_judge(&ks->working, &read->share, read->share.wanted_bytes, true);
        read->share.waits = verdict == WORKING_WAIT;
        if (read->share.waits) continue;
        x->replies.resumed_id = w->session->id;
        x->replies.resumed_ms = ks->now_ms;
        x->replies.is_hopeless = verdict == WORKING_REFUSE;
        wait_resume(w);
    }
}

/* --- requests that cannot be taken back, and so wait before they begin --- */

static bool waits_beforehand(const struct command_spec *spec) {
    bool is_query = is_search_query(spec) || spec->route_kind == ROUTE_KIND_SERIES || spec->id == CMD_KEYS;
    return spec->id == CMD_EXEC || spec->id == CMD_DUMP || is_query;
}

static bool has_many_replies(void *owner) {
    const struct working_memory *memory = &((const struct exec *)owner)->keyspace->working;
    return memory->draining_bytes > WORKING_SMALL_BYTES &&
           memory->draining_bytes > memory->room(memory) / PIPELINE_SHARE;
}

static bool reads(void *owner, const struct database *db, const struct command_spec *spec,
                  const struct slice *argv, int argc) {
    return spec->flags & COMMAND_READONLY;
}

static bool may_read_much(void *session, const struct database *db, const struct command_spec *spec,
                          const struct slice *argv, int argc) {
    return (spec->flags & COMMAND_READONLY) &&
           (!(spec->flags & COMMAND_FAST) || session_multi_count(session) * (size_t)argc > FEW_WORDS);
}

static struct exec_verdict hold_beforehand(void *owner, struct call *call) {
    struct session *s = call->session;
    if (session_uses_working_memory(s) && has_much_unread(s) &&
        exec_hold_commands(call, reads, NULL).action == EXEC_ACTION_HOLD) {
        if (call->flags & CALL_PROBE) return EXEC_HOLD;
        hold(owner, call, 0);
        return EXEC_TAKE;
    }
    if (call->spec->id != CMD_EXEC || !transactions_must_wait(&call->keyspace->working)) return EXEC_PASS;
    return exec_hold_commands(call, may_read_much, s);
}

void exec_limit_replies(struct exec *x, struct resp_pool *pool) {
    pool->may_grow = may_grow;
    pool->owner = x;
    exec_add_hook(x, &(struct exec_hook){HOOK_LONG_REPLIES, x, has_many_replies, hold_beforehand,
                                         .commands = waits_beforehand});
}
