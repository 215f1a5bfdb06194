/* Two tables, each bounded in age and bytes, and each with its entries in the order of their arrival:
 *
 *      outcomes    sender ─► the number and the reply of its latest request that wrote
 *      fences      sender ─► the highest number that it has inquired about
 *
 * The journal carries an entry as `<kind><number> <length of the key> <key><contents>`. */
#include "server/receipts/receipts.h"
#include "commands/command_ids.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include "common/io/io.h"
#include "common/protocol/verbs.h"
#include "server/keyspace/request/unit.h"
#include "server/memory/budget/budget.h"
#include "server/receipts/core/numbered.h"
#include <inttypes.h>
#include <stdio.h>

#define TABLE_BYTES_MAX ((size_t)16 << 20)
#define TICK_DROPS_MAX  4096
#define KIND_FENCE      'F'
#define PART_HEAD       "P0 "

struct receipt {
    struct link by_age, in_drafts;
    int64_t arrived_us;
    uint64_t number;
    size_t key_len, len;
    char kind;
    char bytes[]; /* the key, then the contents */
};

struct named_table {
    struct map by_key;
    struct link by_age;
    size_t bytes;
    int64_t complete_since_us; /* it has dropped or missed nothing that was written later */
};

struct receipts {
    struct exec *exec;
    struct keyspace *keyspace;
    struct io *io;
    struct inquiries *inquiries;
    struct named_table outcomes, fences;
    struct link drafts;
    struct map names; /* session id ─► its latest struct request_name (owned) */
    size_t booked_bytes;
};

static struct slice key_of(const struct receipt *e) {
    return (struct slice){e->bytes, e->key_len};
}

static struct slice contents_of(const struct receipt *e) {
    return (struct slice){e->bytes + e->key_len, e->len};
}

static struct slice sender_of(const struct request_name *name) {
    return (struct slice){name->sender, name->sender_len};
}

/* --- tables --- */

/* With the map's copy of the key. */
static size_t bytes_of(const struct receipt *e) {
    return mem_good_size(sizeof(*e) + e->key_len + e->len) + e->key_len;
}

static void remove_entry(struct named_table *table, struct receipt *e) {
    map_remove(&table->by_key, key_of(e));
    list_remove(&e->by_age);
    list_remove(&e->in_drafts);
    table->bytes -= bytes_of(e);
    mem_free(e);
}

static struct receipt *oldest_of(const struct named_table *table) {
    return list_empty(&table->by_age) ? NULL : LIST_OWNER(table->by_age.next, struct receipt, by_age);
}

static void drop_oldest(struct named_table *table) {
    table->complete_since_us = oldest_of(table)->arrived_us;
    remove_entry(table, oldest_of(table));
}

/* Receipts last only for a while, and must not cost any key its place. */
static void exempt(struct receipts *r) {
    budget_book(r->keyspace->budget, ACCOUNT_BUFFERS, &r->booked_bytes, r->outcomes.bytes + r->fences.bytes);
}

/* A request that the proxy has given up may run after its sender's next one, whose receipt must stay. */
static void store(struct receipts *r, char kind, uint64_t number, struct slice key, struct slice contents) {
    struct named_table *table = kind == KIND_FENCE ? &r->fences : &r->outcomes;
    struct receipt *earlier = map_get(&table->by_key, key);
    if (earlier && earlier->number > number) return;
    struct receipt *e = mem_alloc(sizeof(*e) + key.len + contents.len);
    *e = (struct receipt){.arrived_us = io_elapsed_us(r->io),
                          .number = number,
                          .key_len = key.len,
                          .len = contents.len,
                          .kind = kind};
    memcpy(e->bytes, key.ptr, key.len);
    if (contents.len) memcpy(e->bytes + key.len, contents.ptr, contents.len);
    if (earlier) remove_entry(table, earlier);
    map_put(&table->by_key, key_of(e), e);
    list_append(&table->by_age, &e->by_age);
    list_init(&e->in_drafts);
    if (kind == RECEIPT_DRAFT) list_append(&r->drafts, &e->in_drafts);
    table->bytes += bytes_of(e);
    while (table->bytes > TABLE_BYTES_MAX)
        drop_oldest(table);
    exempt(r);
}

static void expire(struct named_table *table, int64_t before_us) {
    for (int i = 0; i < TICK_DROPS_MAX && oldest_of(table) && oldest_of(table)->arrived_us < before_us; i++)
        drop_oldest(table);
    map_shrink(&table->by_key);
}

void receipts_tick(struct receipts *r) {
    if (likely(r->booked_bytes == 0)) return;
    int64_t now_us = io_elapsed_us(r->io);
    expire(&r->outcomes, now_us - RECEIPT_LIFETIME_US);
    expire(&r->fences, now_us - RECEIPT_LIFETIME_US);
    exempt(r);
}

static void empty(struct named_table *table, int64_t now_us) {
    while (oldest_of(table))
        remove_entry(table, oldest_of(table));
    map_shrink(&table->by_key);
    table->complete_since_us = now_us;
}

/* --- the journal --- */

static void write_entry(struct receipts *r, char kind, uint64_t number, struct slice key,
                        struct slice contents) {
    struct keyspace *ks = r->keyspace;
    struct buf text = {0};
    uint64_t dirty = ks->dirty;
    buf_printf(&text, "%c%" PRIu64 " %zu ", kind, number, key.len);
    buf_append_slice(&text, key);
    if (contents.len) buf_append_slice(&text, contents);
    unit_route(ks, false, true);
    state_journal(ks, &receipts_state, buf_slice(&text));
    unit_route(ks, true, true);
    ks->dirty = dirty; /* no snapshot would save it */
    buf_deinit(&text);
    store(r, kind, number, key, contents);
}

void receipts_write(struct receipts *r, const struct request_name *name, enum receipt_kind kind,
                    struct slice contents) {
    if (name->id) {
        receipt_table_write(&r->inquiries->table, name->id, name->number, kind, contents);
        return;
    }
    if (contents.len > RECEIPT_BYTES_MAX) kind = RECEIPT_NO_REPLY;
    write_entry(r, (char)kind, name->number, sender_of(name),
                kind == RECEIPT_NO_REPLY ? SLICE("") : contents);
}

/* Takes a word and the space after it. */
static struct slice take_word(struct slice *text) {
    const char *space = text->len ? memchr(text->ptr, ' ', text->len) : NULL;
    if (space == NULL) return SLICE("");
    struct slice word = {text->ptr, (size_t)(space - text->ptr)};
    *text = (struct slice){space + 1, text->len - word.len - 1};
    return word;
}

static void replay(void *receipts, struct slice text, bool from_primary) {
    if (slice_take_prefix(&text, PART_HEAD)) {
        const struct state_entry *parts =
            state_of_aux(((struct receipts *)receipts)->keyspace, SLICE(RECEIPT_PARTS_STATE));
        parts->kind->replay(parts->owner, text, from_primary);
        return;
    }
    struct slice head = take_word(&text), length = take_word(&text);
    uint64_t number, key_len;
    if (!from_primary || head.len < 2 || !num_parse_uint64(head.ptr + 1, head.len - 1, &number)) return;
    if (!num_parse_uint64(length.ptr, length.len, &key_len) || key_len == 0 || key_len > text.len) return;
    store(receipts, head.ptr[0], number, (struct slice){text.ptr, key_len},
          (struct slice){text.ptr + key_len, text.len - key_len});
}

static void clear(void *receipts) {
    struct receipts *r = receipts;
    int64_t now_us = io_elapsed_us(r->io);
    empty(&r->outcomes, now_us);
    empty(&r->fences, now_us);
    exempt(r);
}

static void each(void *receipts, state_visitor *visit, void *arg) {}
static void load(void *receipts, struct slice text) {}

const struct state_kind receipts_state = {
    .name = "torc-receipt",
    .each = each,
    .load = load,
    .clear = clear,
    .is_never_saved = true,
    .replay = replay,
};

/* --- names --- */

static bool parse_name(struct slice text, struct request_name *name) {
    struct slice sender = take_word(&text);
    if (sender.len == 0 || sender.len > RECEIPT_SENDER_MAX) return false;
    memcpy(name->sender, sender.ptr, sender.len);
    name->sender_len = (uint8_t)sender.len;
    return num_parse_uint64(text.ptr, text.len, &name->number) && name->number;
}

static struct slice id_of(const struct session *s) {
    return (struct slice){(const char *)&s->id, sizeof(s->id)};
}

static bool is_capability(const struct command_spec *spec) {
    return spec->id == CMD_CLIENT_CAPA;
}

/* No right and no gate may refuse a name: the request behind it would run without a receipt, and so twice. */
static struct exec_verdict take_name(void *receipts, struct call *call) {
    struct receipts *r = receipts;
    struct session *s = call->session;
    struct request_name name = {0};
    if (!verb_is(call->argv, call->argc, VERB_NAME)) return inquiries_take_verb(r->inquiries, call);
    if (s->flags & (SESSION_MULTI | SESSION_NUMBERED)) return EXEC_PASS;
    if (!parse_name(call->argv[3], &name)) return exec_refusal("ERR A name is a sender and a number above 0");
    resp_ok(call->reply);
    if (!inquiries_come_from_proxy(r->inquiries, call))
        return EXEC_TAKE; /* this client could not ask for the receipt either */
    struct request_name *kept = map_get(&r->names, id_of(s));
    if (kept == NULL) map_put(&r->names, id_of(s), kept = mem_alloc(sizeof(*kept)));
    *kept = name;
    s->flags |= SESSION_NAMES_NEXT;
    return EXEC_TAKE;
}

static void session_gone(void *receipts, struct session *s) {
    struct receipts *r = receipts;
    if (r->names.count) mem_free(map_remove(&r->names, id_of(s)));
}

bool receipts_are_possible(const struct exec *x) {
    const struct command_spec *client = exec_find_command(x, SLICE("CLIENT"));
    return client && client->id == CMD_CLIENT;
}

struct request_name receipts_name_of(const struct receipts *r, const struct session *s) {
    const struct numbering *n = s->numbering;
    if (n)
        return (struct request_name){.number = numbered_name(n).number,
                                     .id = numbered_name(n).sender,
                                     .is_repeat = n->repeat.at == n->number,
                                     .connection = n->sender->id};
    if (!(s->flags & SESSION_NAMED)) return (struct request_name){0};
    return *(const struct request_name *)map_get(&r->names, id_of(s));
}

bool receipts_is_fenced(const struct receipts *r, const struct request_name *name) {
    const struct receipt_sender *sender = receipt_sender_find(&r->inquiries->table, name->connection);
    if (name->connection) return sender && sender->is_fenced;
    const struct receipt *fence = name->number ? map_get(&r->fences.by_key, sender_of(name)) : NULL;
    return fence && fence->number >= name->number;
}

/* --- running a named request --- */

static void write_reply(struct receipts *r, const struct request_name *name, const struct call *call,
                        struct resp_mark mark) {
    const struct resp_writer *w = call->reply;
    struct buf reply = {0};
    bool fits = call->reply_bytes <= RECEIPT_BYTES_MAX && !resp_writer_overflowed(w);
    size_t from = mark.offset;
    for (const struct resp_chunk *c = mark.chunk ? mark.chunk : w->first; fits && c; c = c->next, from = 0) {
        size_t len = c == w->last ? (size_t)(w->pos - c->bytes) : c->len;
        buf_append(&reply, resp_chunk_bytes(c) + from, len - from);
    }
    receipts_write(r, name, fits ? RECEIPT_REPLY : RECEIPT_NO_REPLY, buf_slice(&reply));
    buf_deinit(&reply);
}

/* The reply waits for an offset inside the stream's transaction, which a replica acknowledges only as a
 * whole. A script is refused because it may yield, which would leave that transaction open. Commands that use
 * no data need no receipt, and may come while another session's script has yielded. */
static struct exec_verdict run_named(void *receipts, struct call *call) {
    struct receipts *r = receipts;
    struct keyspace *ks = call->keyspace;
    struct request_name name = receipts_name_of(r, call->session);
    if (call->spec->acl & ACL_SCRIPTING || multi_runs_scripts(call->session))
        return exec_refusal("ERR A request with a script cannot have a name");
    if (call->spec->id != CMD_EXEC && !(call->spec->flags & (COMMAND_WRITE | COMMAND_READONLY)))
        return EXEC_PASS;
    if (receipts_is_fenced(r, &name)) return exec_refusal(RECEIPT_FENCED_ERROR);
    struct resp_mark mark = resp_mark(call->reply);
    uint64_t dirty = ks->dirty;
    numbered_end_run(&r->inquiries->table); /* a numbered session's write may have woken this request */
    unit_enclose_begin(ks);
    exec_run(r->exec, call);
    bool wrote = ks->unit.enclosure_is_open || ks->dirty != dirty;
    bool waits_for_key = call->flags & CALL_BLOCKED && call->spec->flags & COMMAND_BLOCKING;
    if (call->session->flags & SESSION_BLOCKED && !waits_for_key) /* it may write in a later turn */
        receipts_write(r, &name, RECEIPT_NO_REPLY, SLICE(""));
    else if (wrote && !waits_for_key)
        write_reply(r, &name, call, mark);
    unit_enclose_end(ks);
    return EXEC_TAKE;
}

/* The commands behind a refused MULTI would run one by one, without a receipt. */
static void on_refused(void *receipts, const struct call *call) {
    if (call->session->flags & SESSION_NAMED && call->spec && call->spec->id == CMD_MULTI)
        session_close(call->session, true);
}

/* --- inquiries --- */

static void answer_inquiry(const struct receipts *r, const struct request_name *name,
                           struct resp_writer *reply) {
    const struct receipt *e = map_get(&r->outcomes.by_key, sender_of(name));
    char text[64];
    bool has_run = e && e->number == name->number;
    if (e == NULL || e->number < name->number) {
        snprintf(text, sizeof(text), "ABSENT %" PRId64, io_elapsed_us(r->io) - r->outcomes.complete_since_us);
        resp_simple(reply, text);
    } else if (has_run && e->kind == RECEIPT_REPLY) {
        resp_bulk_slice(reply, contents_of(e));
    } else if (has_run && e->kind == RECEIPT_DRAFT) {
        resp_error(reply, "TRYAGAIN Not all shards have confirmed the transaction yet");
    } else {
        resp_simple(reply, "UNKNOWN");
    }
}

bool receipts_take_inquiry(struct receipts *r, struct call *call, bool may_write) {
    struct request_name name = {0};
    if (!parse_name(call->argv[3], &name)) return false;
    if (!inquiries_may_fence(r->inquiries, call, may_write)) return true;
    write_entry(r, KIND_FENCE, name.number, sender_of(&name), SLICE(""));
    inquiries_await_fence(r->inquiries, call->session, sender_of(&name));
    answer_inquiry(r, &name, call->reply);
    return true;
}

/* --- transactions across shards --- */

/* Writing one receipt may drop others, so each search starts anew. Only requests in flight have drafts. */
static bool complete_one(struct receipts *r,
                         enum receipt_kind (*complete)(void *, struct slice, struct buf *), void *owner) {
    LIST_EACH(const struct receipt, e, &r->drafts, in_drafts) {
        struct buf reply = {0};
        enum receipt_kind kind = complete(owner, contents_of(e), &reply);
        bool is_kept = kind == RECEIPT_REPLY && reply.len <= RECEIPT_BYTES_MAX;
        if (kind != RECEIPT_DRAFT)
            write_entry(r, is_kept ? RECEIPT_REPLY : RECEIPT_NO_REPLY, e->number, key_of(e),
                        is_kept ? buf_slice(&reply) : SLICE(""));
        buf_deinit(&reply);
        if (kind != RECEIPT_DRAFT) return true;
    }
    return false;
}

void receipts_complete_drafts(struct receipts *r,
                              enum receipt_kind (*complete)(void *owner, struct slice draft,
                                                            struct buf *reply),
                              void *owner) {
    receipt_table_complete_drafts(&r->inquiries->table, complete, owner);
    while (complete_one(r, complete, owner)) {
    }
}

void receipts_journal_part(struct keyspace *ks, struct slice item) {
    struct buf text = {0};
    buf_append_str(&text, PART_HEAD);
    buf_append_slice(&text, item);
    state_journal(ks, &receipts_state, buf_slice(&text));
    buf_deinit(&text);
}

/* --- life --- */

struct receipts *receipts_create(struct exec *x, struct keyspace *ks, struct io *io,
                                 struct inquiries *inquiries) {
    struct receipts *r = mem_zalloc(sizeof(*r));
    struct named_table *tables[] = {&r->outcomes, &r->fences};
    r->exec = x;
    r->keyspace = ks;
    r->io = io;
    r->inquiries = inquiries;
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        map_init(&tables[i]->by_key, hash_slice(&ks->secret, SLICE("receipts")));
        list_init(&tables[i]->by_age);
    }
    list_init(&r->drafts);
    map_init(&r->names, 0);
    clear(r);
    exec_add_hook(x, &(struct exec_hook){HOOK_NAMES, r, .admit = take_name, .commands = is_capability});
    exec_add_hook(x, &(struct exec_hook){HOOK_RECEIPTS, r, .admit = run_named, .sessions = SESSION_NAMED,
                                         .on[EXEC_REFUSED] = on_refused});
    exec_on_session_gone(x, session_gone, r);
    return r;
}

void receipts_destroy(struct receipts **receipts) {
    struct receipts *r = *receipts;
    struct slice id;
    void *name;
    if (r == NULL) return;
    clear(r);
    for (size_t cursor = 0; map_next(&r->names, &cursor, &id, &name);)
        mem_free(name);
    map_deinit(&r->names);
    map_deinit(&r->outcomes.by_key);
    map_deinit(&r->fences.by_key);
    mem_free_sized(r, sizeof(*r));
    *receipts = NULL;
}
