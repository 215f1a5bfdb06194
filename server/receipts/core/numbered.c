/* See numbered.h. A request gets a receipt if it has changed something, or if it is a further attempt. So
 * does a write that changed nothing, if its reply is small. Any other request is only noted among the unsent
 * reads.
 *
 * Applications read a web session and renew its TTL in one request. Such a request can run again, and changes
 * no value. So it gets no receipt if its reply is long; otherwise each read would write the value to the
 * replication stream and the append-only file.
 *
 * Other long replies are mostly reads beside a small write, and share an allowance. Beyond it, a receipt only
 * says that the request has run. A request that takes data needs no allowance: its reply is the only copy. It
 * takes data if a command removes something, and it or an earlier command has returned data. So LRANGE before
 * LTRIM counts, and LRANGE after LTRIM does not. */
#include "server/receipts/core/numbered.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/commands/keys.h"
#include "common/resp/resp_reply.h"
#include "server/keyspace/request/unit.h"
#include "server/memory/budget/rules.h"
#include "server/receipts/core/records.h"
#include <sys/param.h>

#define OUTLINE_BYTES 64 /* a shorter reply takes less room in its run's record than its outline does */
#define WHOLE_COPIES  6  /* copies of a reply in the table, and in the stream's and the file's buffers */

void numbered_start(struct receipt_table *t, struct session *s, struct receipt_sender *sender,
                    uint64_t number) {
    s->numbering = mem_alloc(sizeof(*s->numbering));
    *s->numbering =
        (struct numbering){.table = t, .sender = sender, .number = number, .collected = s->unsent_bytes};
    s->flags |= SESSION_NUMBERED;
    receipt_sender_set_session(t, sender, s);
}

void numbered_stop(struct receipt_table *t, struct session *s) {
    if (s->numbering == NULL) return;
    receipt_sender_set_session(t, s->numbering->sender, NULL);
    unsent_reads_deinit(&s->numbering->reads);
    buf_deinit(&s->numbering->hashes);
    buf_deinit(&s->numbering->holes);
    mem_free(s->numbering);
    s->numbering = NULL;
    s->flags &= ~(uint64_t)SESSION_NUMBERED;
}

void numbered_end_run(struct receipt_table *t) {
    struct unit *u = &t->keyspace->unit;
    u->encloses = u->enclosure_is_open; /* receipts alone need no MULTI */
    receipt_table_flush(t);
    unit_enclose_end(t->keyspace);
}

/* --- replies --- */

static inline uint64_t output_position(const struct session *s) {
    return s->numbering->collected + resp_writer_bytes(&s->reply);
}

/* Replies before this position cannot be read any more. */
static inline uint64_t sent_position(const struct session *s) {
    const struct numbering *n = s->numbering;
    return MAX(n->collected - MIN(s->unsent_bytes, n->collected), n->rewritten);
}

static __attribute__((noinline)) struct slice copy_output(struct receipt_table *t, struct session *s,
                                                          uint64_t start, size_t len) {
    const struct resp_writer *w = &s->reply;
    uint64_t collected = s->numbering->collected;
    const struct resp_chunk *c = start < collected ? s->ops->unsent_output(s) : w->first;
    size_t skip = (size_t)(start - collected) + (start < collected ? s->unsent_bytes : 0);
    buf_clear(&t->reply);
    buf_reserve(&t->reply, len);
    for (; t->reply.len < len; c = c->next) {
        size_t chunk_len = c == w->last ? (size_t)(w->pos - c->bytes) : c->len,
               skipped = MIN(skip, chunk_len);
        buf_append(&t->reply, resp_chunk_bytes(c) + skipped, MIN(chunk_len - skipped, len - t->reply.len));
        skip -= skipped;
    }
    return buf_slice(&t->reply);
}

static inline bool is_final(struct slice reply) {
    return likely(reply.ptr[0] != '-') || !(error_kind_of(reply) & ERROR_KINDS_PASSING);
}

/* Borrowed until the next call. */
static inline struct slice read_output(struct receipt_table *t, struct session *s, uint64_t start,
                                       size_t len) {
    uint64_t last_chunk = s->numbering->collected + s->reply.sealed_bytes;
    if (unlikely(start < last_chunk)) return copy_output(t, s, start, len);
    return (struct slice){s->reply.last->bytes + (start - last_chunk), len};
}

/* These commands take data too, but their declared flags are those of Redis, which do not say so. */
static inline bool is_undeclared_taker(const struct command_spec *spec) {
    return spec->id == CMD_XCLAIM || spec->id == CMD_JSON_ARRPOP;
}

/* `call` has caused the receipt, which may be that of an earlier read. */
static bool has_taken_data(const struct call *call) {
    const struct numbering *n = call->session->numbering;
    if (n->runs_commands || call->spec == NULL) return n->takes;
    return call->spec->id == CMD_SET || call->spec->id == CMD_GETSET || is_undeclared_taker(call->spec) ||
           command_takes_data(call->spec);
}

/* A receipt that exhausts the machine or container would cause the crash that it is meant for. */
static bool has_room_for_whole(const struct keyspace *ks, size_t len) {
    return len <= RECEIPT_BYTES_MAX ||
           (len <= UINT32_MAX && WHOLE_COPIES * len < budget_spare_bytes(ks->budget, ks->replies.bytes));
}

static __attribute__((noinline)) void keep_long(const struct call *call, struct receipt_sender *sender,
                                                uint64_t number, uint64_t start, size_t len) {
    struct session *s = call->session;
    const struct numbering *n = s->numbering;
    struct receipt_table *t = n->table;
    bool takes = has_taken_data(call) && has_room_for_whole(t->keyspace, len);
    if (s->reply.discards || !(takes || receipt_table_allow(t, len))) {
        receipt_table_add(t, sender, number, RECEIPT_NO_REPLY, SLICE(""), !n->only_publishes);
        return;
    }
    struct slice reply = read_output(t, s, start, len);
    if (is_final(reply) && takes) receipt_table_add(t, sender, number, RECEIPT_REPLY, reply, true);
    if (is_final(reply) && !takes) receipt_table_add_read(t, sender, number, reply, !n->only_publishes);
    buf_recycle(&t->reply);
}

static inline void keep(struct receipt_table *t, const struct call *call, struct receipt_sender *sender,
                        uint64_t number, uint64_t start, size_t len) {
    struct session *s = call->session;
    if (unlikely(s->reply.discards || len > UNSENT_READ_SHORT_BYTES)) {
        keep_long(call, sender, number, start, len);
        return;
    }
    struct slice reply = read_output(t, s, start, len);
    if (is_final(reply))
        receipt_table_add(t, sender, number, RECEIPT_REPLY, reply, !s->numbering->only_publishes);
}

/* --- keys --- */

static void note_keys(struct numbering *n, const struct call *call) {
    int single = command_key_single(call->spec);
    if (likely(single > 0 && single < call->argc)) {
        buf_append(&n->hashes, &(uint64_t){call_hash(call, single)}, sizeof(uint64_t));
        return;
    }
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(call->spec, call->argv, call->argc, &keys) == KEYS_OK)
        for (int i = 0; i < keys.count; i++)
            buf_append(&n->hashes, &(uint64_t){call_hash(call, keys.refs[i].pos)}, sizeof(uint64_t));
    key_refs_deinit(&keys);
}

void numbered_note_command(struct numbering *n, const struct call *call, bool has_changed) {
    note_keys(n, call);
    n->has_read = n->has_read || command_has_key_with(call->spec, KEY_ACCESS);
    n->takes =
        n->takes ||
        (has_changed && ((n->has_read && command_takes_data(call->spec)) || is_undeclared_taker(call->spec)));
}

/* The hashes of the request's keys. For an EXEC or a script, those are the keys of the commands that it has
 * run. */
static inline const uint64_t *hashes_of(const struct call *call, size_t *count) {
    const struct key_hashes *known = &call->hashes;
    struct numbering *n = call->session->numbering;
    *count = known->count;
    if (likely(!n->runs_commands)) {
        if (likely(known->all) || known->first + known->count * known->step >= call->argc) return known->hash;
        if (call->spec && command_arity_ok(call->spec, call->argc)) note_keys(n, call);
    }
    *count = n->hashes.len / sizeof(uint64_t);
    return (const uint64_t *)(const void *)n->hashes.ptr;
}

static void keep_read(void *write, const struct unsent_read *read) {
    const struct call *call = write;
    const struct numbering *n = call->session->numbering;
    if (receipt_find(n->sender, read->number) == NULL)
        keep(n->table, call, n->sender, read->number, read->start, read->len);
}

/* --- postponed reads --- */

uint64_t numbered_read_since(const struct numbering *n, size_t offset) {
    const struct unsent_read *read = unsent_reads_newest(&n->reads);
    return read && read->start >= n->collected + offset ? read->number : 0;
}

/* A postponed reply has left the output buffer, so its read counts as sent and as `passed`. But the proxy
 * does not have the reply yet. */
static void keep_postponed_read(struct session *s, uint64_t number, struct slice reply) {
    const struct numbering *n = s->numbering;
    if (receipt_find(n->sender, number) == NULL && is_final(reply) &&
        (reply.len <= UNSENT_READ_SHORT_BYTES || receipt_table_allow(n->table, reply.len)))
        receipt_table_add_for_replicas(n->table, n->sender, number, reply);
}

/* --- around a request --- */

/* A counter that grows with every change, also one that only the journal shows. */
static inline uint64_t changes_of(const struct keyspace *ks) {
    return ks->dirty + ks->unit.effects + ks->unit.journal_position + ks->unit.stream_position;
}

/* A counter that grows with every change that the append-only file gets. */
static inline uint64_t writes_of(const struct keyspace *ks) {
    return ks->dirty + ks->unit.journal_position;
}

/* A counter that grows with every change except the renewal of a key's TTL. */
static inline uint64_t others_of(const struct keyspace *ks) {
    return ks->dirty + ks->unit.effects - ks->unit.renewals;
}

static inline bool runs_commands(const struct command_spec *spec) {
    return spec->id == CMD_EXEC || spec->acl & ACL_SCRIPTING;
}

/* Any other command may begin a snapshot, or write to the stream by itself, so it has a run of its own. */
static inline bool may_share_run(const struct command_spec *spec) {
    return spec->key_spec_count || spec->id == CMD_EXEC || spec->id == CMD_MULTI || spec->acl & ACL_PUBSUB;
}

inline bool numbered_before(struct receipt_table *t, struct session *s, const struct command_spec *spec,
                            bool is_busy) {
    struct numbering *n = s->numbering;
    n->reply_start = output_position(s);
    if (unlikely(spec == NULL) || (spec->flags & COMMAND_READONLY && !runs_commands(spec))) return true;
    if (unlikely(n->sender->is_fenced)) {
        session_close(s, false);
        return false;
    }
    if (unlikely(is_busy) || spec->id == CMD_CLIENT) return true; /* the command changes no data */
    n->may_write = true;
    n->runs_commands = runs_commands(spec);
    n->has_own_run = !may_share_run(spec);
    if (unlikely(n->has_own_run)) numbered_end_run(t);
    n->changes_before = changes_of(t->keyspace);
    n->others_before = others_of(t->keyspace);
    n->renewals_before = t->keyspace->unit.renewals;
    n->effects_before = t->keyspace->unit.effects;
    n->writes_before = writes_of(t->keyspace);
    if (spec->flags & (COMMAND_WRITE | COMMAND_MAY_REPLICATE) || n->runs_commands || spec->sub_count)
        t->keyspace->unit.encloses = true;
    return true;
}

/* A blocked pop may be older than the horizon, so the successors must know its sender. A coordinator writes
 * its receipts itself. */
static __attribute__((noinline)) void after_waiting_began(struct receipt_table *t, const struct call *call) {
    struct session *s = call->session;
    const struct numbering *n = s->numbering;
    if (!n->may_write || session_is_held(s) || s->flags & SESSION_HALTED || t->keyspace->follows) return;
    struct receipt_name name = numbered_name(n);
    struct receipt_sender *sender = receipt_sender_get(t, name.sender);
    bool flushes = call->spec->id == CMD_FLUSHALL || call->spec->id == CMD_FLUSHDB;
    if (sender != n->sender) sender->repeated_by = n->sender->id;
    if (s->wait->kind == WAIT_FOR_KEY && !sender->is_data)
        receipt_table_mention(t, sender, false);
    else if (s->wait->kind > WAIT_FOR_SERVERS && changes_of(t->keyspace) != n->changes_before)
        receipt_table_add(t, sender, name.number, flushes ? RECEIPT_REPLY : RECEIPT_NO_REPLY,
                          slice_of(flushes ? "+OK\r\n" : ""), true);
}

/* The request has changed its keys, so the unsent reads of those keys need receipts. */
static inline void pass_reads(const struct call *call, const uint64_t *hashes, size_t count,
                              bool has_only_renewed) {
    struct numbering *n = call->session->numbering;
    const struct unsent_read *oldest = unsent_reads_trim(&n->reads, sent_position(call->session));
    n->sender->passed = (oldest ? oldest->number : n->number) - 1;
    if (unlikely(n->has_postponed_reads)) {
        n->has_postponed_reads = false;
        if (n->table->followers(n->table->owner) == FOLLOWERS_CURRENT)
            call->session->ops->visit_postponed_reads(call->session, keep_postponed_read);
    }
    for (size_t i = 0; oldest && i < count; i++)
        unsent_reads_take(&n->reads, hashes[i], has_only_renewed, keep_read, (void *)call);
}

void numbered_keep_outlined(const struct call *call) {
    struct session *s = call->session;
    struct numbering *n = s->numbering;
    struct receipt_table *t = n->table;
    struct outline_hole *holes = (struct outline_hole *)(void *)n->holes.ptr;
    size_t len = (size_t)(output_position(s) - n->reply_start), hole_count = n->holes.len / sizeof(*holes),
           count;
    if (len <= OUTLINE_BYTES || len > UINT32_MAX || s->reply.discards ||
        t->followers(t->owner) == FOLLOWERS_OLDER)
        return;
    must(t->keyspace->unit.encloses && call->reply == &s->reply && !n->has_receipt);
    const uint64_t *hashes = hashes_of(call, &count);
    pass_reads(call, hashes, count, false);
    for (size_t i = 0; i < hole_count; i++)
        holes[i].start -= (size_t)(n->reply_start - n->collected);
    struct receipt_name name = numbered_name(n);
    copy_output(t, s, n->reply_start, len);
    receipt_table_add_outlined(t, receipt_sender_get(t, name.sender), name.number, &t->reply, holes,
                               hole_count);
    n->has_receipt = true;
}

static inline void after_reply(struct receipt_table *t, const struct call *call, bool is_busy) {
    struct session *s = call->session;
    struct numbering *n = s->numbering;
    const struct keyspace *ks = t->keyspace;
    size_t len = (size_t)(output_position(s) - n->reply_start), count;
    if (unlikely(len == 0 || len > SIZE_MAX / 2)) return; /* the connection is closing */
    const uint64_t *hashes = hashes_of(call, &count);
    bool has_changed = n->may_write && changes_of(ks) != n->changes_before;
    bool has_only_renewed =
        has_changed && unlikely(ks->unit.renewals != n->renewals_before) && others_of(ks) == n->others_before;
    if (has_changed) {
        n->only_publishes =
            unlikely(ks->unit.effects != n->effects_before) && writes_of(ks) == n->writes_before;
        pass_reads(call, hashes, count, has_only_renewed);
    }
    if (unlikely(n->repeat.at == n->number)) {
        if (!ks->follows && !ks->frozen && !is_busy)
            keep(t, call, receipt_sender_get(t, n->repeat.name.sender), n->repeat.name.number, n->reply_start,
                 len);
    } else if (has_changed && !(has_only_renewed && len > UNSENT_READ_SHORT_BYTES)) {
        keep(t, call, n->sender, n->number, n->reply_start, len);
    } else if (n->may_write && count && len <= RECEIPT_SMALL_BYTES && !s->reply.discards) {
        struct slice reply = read_output(t, s, n->reply_start, len);
        if (is_final(reply)) receipt_table_note(t, n->sender, n->number, reply);
    } else {
        for (size_t i = 0; i < count; i++) {
            if (unlikely(unsent_reads_are_full(&n->reads))) unsent_reads_grow(&n->reads, sent_position(s));
            unsent_reads_add(&n->reads, n->number, hashes[i], n->reply_start, (uint32_t)MIN(len, UINT32_MAX));
        }
    }
}

inline void numbered_after(struct receipt_table *t, const struct call *call, bool is_busy) {
    struct session *s = call->session;
    struct numbering *n = s->numbering;
    if (unlikely(s->flags & (SESSION_BLOCKED | SESSION_HALTED)))
        after_waiting_began(t, call);
    else if (likely(!(s->flags & SESSION_MULTI) && !n->has_receipt))
        after_reply(t, call, is_busy);
    if (unlikely(n->hashes.len != 0)) buf_recycle(&n->hashes);
    if (!n->may_write) return;
    n->may_write = n->runs_commands = n->has_read = n->takes = n->only_publishes = n->has_receipt = false;
    if (unlikely(n->has_own_run)) numbered_end_run(t);
}

/* The script's own records come later, and need their transaction then. */
void numbered_before_yield(struct receipt_table *t) {
    struct unit *u = &t->keyspace->unit;
    if (!u->encloses || u->exec_journaled) return;
    numbered_end_run(t);
    u->encloses = true;
}
