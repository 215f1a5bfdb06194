/* See inquiries.h. */
#include "server/receipts/inquiries.h"
#include "commands/command_ids.h"
#include "common/base/num.h"
#include "common/base/split.h"
#include "common/protocol/verbs.h"
#include "server/receipts/core/numbered.h"

#define INVALID_ERROR "ERR This verb needs other numbers, or another connection"

/* Exactly `count` numbers, separated by spaces. */
static bool parse_numbers(struct slice text, uint64_t *numbers, int count) {
    for (int i = 0; i < count; i++) {
        const char *space = text.len && i + 1 < count ? memchr(text.ptr, ' ', text.len) : NULL;
        size_t len = space ? (size_t)(space - text.ptr) : text.len;
        if (!num_parse_uint64(text.ptr, len, &numbers[i]) || numbers[i] > INT64_MAX / 2) return false;
        text = space ? (struct slice){space + 1, text.len - len - 1} : SLICE("");
    }
    return true;
}

static bool may_run(const struct inquiries *q, struct call call, enum command_id id, const char *command,
                    const char *subcommand) {
    call.spec = command_by_id(id);
    call.command_flags = call.spec->flags;
    call.argv = (const struct slice[]){slice_of(command), slice_of(subcommand)};
    call.argc = 2;
    return exec_has_right(q->exec, &call);
}

/* Ordinary users have the right to CLIENT CAPA too, but neither of the administrative rights that a proxy
 * uses. */
bool inquiries_come_from_proxy(const struct inquiries *q, const struct call *call) {
    if (!(call->session->flags & SESSION_RESTRICTED)) return true;
    return exec_has_right(q->exec, call) && (may_run(q, *call, CMD_GUARD_STATUS, "GUARD", "STATUS") ||
                                             may_run(q, *call, CMD_ACL_LIST, "ACL", "LIST"));
}

static void begin_use(struct inquiries *q) {
    if (!*q->loading && !exec_has_yielded(q->exec)) receipt_table_begin_use(&q->table);
}

void inquiries_tick(struct inquiries *q) {
    if (likely(q->table.senders.count == 0)) return;
    if (*q->loading || q->table.keyspace->follows) receipt_table_follow(&q->table);
    begin_use(q);
}

/* --- the verbs of a numbered connection --- */

static bool take_sender(struct inquiries *q, struct call *call) {
    uint64_t numbers[2];
    if (call->session->numbering || !call->session->ops || !call->session->ops->unsent_output) return false;
    if (!inquiries_come_from_proxy(q, call)) return false;
    if (!parse_numbers(call->argv[3], numbers, 2) || !numbers[0] || !numbers[1]) return false;
    if (receipt_sender_find(&q->table, numbers[0])) return false;
    numbered_start(&q->table, call->session, receipt_sender_get(&q->table, numbers[0]), numbers[1]);
    begin_use(q);
    return true;
}

static bool take_received(struct inquiries *q, struct call *call) {
    const struct numbering *n = call->session->numbering;
    uint64_t received;
    if (n == NULL || !parse_numbers(call->argv[3], &received, 1) || received >= n->number) return false;
    size_t bytes = q->table.bytes;
    bool is_for_file = n->sender->received < n->sender->last_in_file;
    receipt_sender_release(&q->table, n->sender, received);
    const struct keyspace *ks = call->keyspace;
    if (q->table.bytes == bytes || !n->sender->is_data || ks->follows || ks->frozen ||
        exec_has_yielded(q->exec))
        return true;
    /* The change is journaled now, so that the replicas and a restart free that memory even if no write
     * follows. */
    receipt_table_mention(&q->table, n->sender, is_for_file);
    numbered_end_run(&q->table);
    return true;
}

static bool take_repeat(struct call *call) {
    struct numbering *n = call->session->numbering;
    uint64_t numbers[3];
    struct slice text = call->argv[3];
    if (n == NULL) return false;
    n->repeat.precedes_write = slice_take_prefix(&text, VERB_REPEAT_PRECEDES_WRITE);
    if (!parse_numbers(text, numbers, 3)) return false;
    n->repeat.at = n->number + 1;
    n->repeat.name = (struct receipt_name){numbers[0], numbers[1]};
    n->repeat.age_ms = (int64_t)numbers[2];
    n->repeat.told_ms = call->now_ms;
    call->session->flags |= SESSION_REPEATS;
    return true;
}

/* Once a connection is numbered, no right and no gate may refuse these verbs: a request would run twice. */
struct exec_verdict inquiries_take_verb(struct inquiries *q, struct call *call) {
    bool is_valid, is_sender = false;
    if (verb_is(call->argv, call->argc, VERB_RECEIVED))
        is_valid = take_received(q, call);
    else if (verb_is(call->argv, call->argc, VERB_REPEAT))
        is_valid = take_repeat(call);
    else if (verb_is(call->argv, call->argc, VERB_SENDER))
        is_valid = is_sender = take_sender(q, call);
    else
        return EXEC_PASS;
    if (!is_valid) return exec_refusal(INVALID_ERROR);
    resp_simple(call->reply, is_sender ? VERB_UNDERSTOOD : "OK");
    return EXEC_TAKE;
}

/* A second failover may have promoted a server that has an earlier attempt. The proxy then asks again. */
static struct exec_verdict admit_repeat(void *inquiries, struct call *call) {
    const struct receipt_table *t = &((const struct inquiries *)inquiries)->table;
    const struct numbering *n = call->session->numbering;
    if (n->repeat.at != n->number) return EXEC_PASS;
    struct receipt_name name = n->repeat.name;
    int64_t age_ms = n->repeat.age_ms + (call->now_ms - n->repeat.told_ms);
    const struct receipt_sender *sender = receipt_sender_find(t, name.sender);
    bool was_passed = n->repeat.precedes_write && sender && name.number <= sender->passed;
    if (receipt_find(sender, name.number) == NULL && !was_passed &&
        (call->flags & CALL_AGAIN || receipt_table_is_complete_for(t, name.sender, name.number, age_ms)))
        return EXEC_PASS;
    return exec_refusal("UNCONFIRMED An earlier attempt of this request may have run");
}

/* --- inquiries --- */

bool inquiries_may_fence(struct inquiries *q, struct call *call, bool may_write) {
    if (!inquiries_come_from_proxy(q, call))
        return call_fail(call,
                         "NOPERM Only a proxy may ask for receipts. Its user needs the right +guard|status");
    if (may_write && !exec_has_yielded(q->exec)) return true;
    resp_error(call->reply, "TRYAGAIN This server takes no writes now");
    return false;
}

/* With `acks`, the answer waits until the fence is on the replicas. So it holds for every successor, and a
 * primary that was replaced without knowing it gives none. It may repeat the reply to a write of any key, so
 * it waits for every promise. The fence counts as a write to its sender's name alone, and delays no reader.
 */
void inquiries_await_fence(struct inquiries *q, struct session *s, struct slice sender) {
    const struct keyspace *ks = q->table.keyspace;
    struct durability *d = exec_durability(q->exec);
    struct commit_gate *gate = exec_commit_gate(q->exec);
    uint64_t hash = hash_slice(&ks->secret, sender);
    for (unsigned line = PROMISE_REPLICAS; line < PROMISE_LINES; line++)
        if (d->active >> line & 1) commit_gate_wrote(&d->lines[line], hash, ks->unit.stream_position);
    durability_note_all(d, s, false);
    if (gate->promised) commit_gate_saw_all(gate, s);
}

/* Closing the connection ends its held and blocked requests, and those that are still in its socket. */
static void fence(struct inquiries *q, uint64_t id) {
    if (id == 0) return;
    struct receipt_sender *sender = receipt_sender_get(&q->table, id);
    if (sender->session) session_close(sender->session, false);
    if (!sender->is_fenced || !sender->is_data) {
        sender->is_fenced = true;
        receipt_table_mention(&q->table, sender, true);
    }
}

static void tell_outcome(const struct receipt_table *t, struct receipt_name name, int64_t age_ms,
                         struct resp_writer *reply) {
    const struct receipt_sender *sender = receipt_sender_find(t, name.sender);
    const struct receipt_entry *e = receipt_find(sender, name.number);
    if (e && e->kind == RECEIPT_REPLY)
        resp_bulk_slice(reply, receipt_contents(e));
    else if (e && e->kind == RECEIPT_DRAFT)
        resp_error(reply, "TRYAGAIN Not all shards have confirmed the transaction yet");
    else if (e || !receipt_table_is_complete_for(t, name.sender, name.number, age_ms))
        resp_simple(reply, "UNKNOWN");
    else
        resp_simple(reply, sender && name.number <= sender->passed ? VERB_ABSENT_PASSED : VERB_ABSENT);
}

bool inquiries_answer(struct inquiries *q, struct call *call, bool may_write) {
    uint64_t numbers[4];
    if (!parse_numbers(call->argv[3], numbers, 4)) return false;
    if (!inquiries_may_fence(q, call, may_write)) return true;
    fence(q, numbers[3]);
    tell_outcome(&q->table, (struct receipt_name){numbers[0], numbers[1]}, (int64_t)numbers[2], call->reply);
    numbered_end_run(&q->table);
    inquiries_await_fence(q, call->session, (struct slice){(const char *)&numbers[3], sizeof(numbers[3])});
    return true;
}

/* --- life --- */

void inquiries_init(struct inquiries *q, struct exec *x, struct keyspace *ks, struct io *io,
                    const bool *loading, enum receipt_followers (*followers)(const void *owner),
                    const void *owner) {
    q->exec = x;
    q->loading = loading;
    receipt_table_init(&q->table, ks, io, followers, owner);
    exec_use_receipts(x, &q->table);
    exec_add_hook(x, &(struct exec_hook){HOOK_REPEATS, q, .admit = admit_repeat, .sessions = SESSION_REPEATS,
                                         .verbatim = true});
}

void inquiries_deinit(struct inquiries *q) {
    if (q->exec) receipt_table_deinit(&q->table);
}
