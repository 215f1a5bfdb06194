/* A record, and an item of a snapshot, is a letter and then fields (common/base/fields.h):
 *
 *      H   horizon
 *      S   id   received   passed   fenced   its horizon, or 0   { number - received   kind   contents } ...
 *      D   id   horizon                                          the sender is dropped
 *
 * An id takes eight bytes, lowest first. A record with the letter s or d stays out of the append-only file.
 */
#include "server/receipts/core/records.h"
#include "common/base/panic.h"
#include "common/io/io.h"
#include "server/keyspace/request/unit.h"
#include <endian.h>
#include <sys/param.h>

#define HEAD           STATE_RECEIPTS " "
#define LETTER_AT      (sizeof(HEAD) - 1)
#define NOT_FOR_FILE   ('a' - 'A')        /* added to a record's letter, it makes the letter lowercase */
#define KEPT_BYTES_MAX ((size_t)64 << 10) /* the most capacity that an empty record's buffer keeps */
#define SECOND_US      1000000
#define DROPS_AT_ONCE  8

/* --- encoding --- */

static void put_id(struct buf *out, char letter, uint64_t id) {
    uint64_t bytes = htole64(id);
    buf_reserve(out, 1 + sizeof(bytes));
    out->ptr[out->len] = letter;
    memcpy(out->ptr + out->len + 1, &bytes, sizeof(bytes));
    out->len += 1 + sizeof(bytes);
}

static void put_sender(struct buf *out, const struct receipt_sender *s, uint64_t received,
                       int64_t horizon_ms) {
    put_id(out, 'S', s->id);
    fields_put_number(out, received);
    fields_put_number(out, s->passed);
    fields_put_number(out, s->is_fenced);
    fields_put_number(out, (uint64_t)horizon_ms);
}

static inline void put_fields(struct buf *out, uint64_t distance, enum receipt_kind kind,
                              struct slice contents) {
    fields_put_number(out, distance);
    fields_put_number(out, kind);
    fields_put_bytes(out, contents);
}

/* Release 0.6.0 skips an entry above RECEIPT_BYTES_MAX, but must still learn that its request has run. */
static inline void put_entry(struct buf *out, uint64_t distance, enum receipt_kind kind,
                             struct slice contents) {
    if (unlikely(contents.len > RECEIPT_BYTES_MAX)) put_fields(out, distance, RECEIPT_NO_REPLY, SLICE(""));
    put_fields(out, distance, kind, contents);
}

static void put_horizon(struct buf *out, const struct receipt_table *t) {
    buf_append_char(out, 'H');
    fields_put_number(out, (uint64_t)t->horizon_ms);
}

/* --- journaling --- */

static struct buf *begin_record(struct buf *record) {
    must(record->len == 0);
    buf_append(record, HEAD, LETTER_AT);
    return record;
}

static void journal_record(struct receipt_table *t, struct buf *record, bool is_for_file) {
    if (!is_for_file) record->ptr[LETTER_AT] += NOT_FOR_FILE;
    unit_append_message(t->keyspace, buf_slice(record), is_for_file, true);
    record->len = 0;
    if (unlikely(record->cap > KEPT_BYTES_MAX)) buf_deinit(record);
}

static bool needs_ordinary_records(const struct receipt_table *t) {
    return t->followers(t->owner) == FOLLOWERS_OLDER;
}

static void note_journaled(struct receipt_table *t, struct receipt_sender *s, bool is_in_file) {
    if (unlikely(is_in_file ? list_linked(&s->not_in_file) : !s->is_data)) {
        list_remove(&s->not_in_file);
        if (!is_in_file) list_append(&t->not_in_file, &s->not_in_file);
    }
    s->is_data = true;
}

static void end_record(struct receipt_table *t) {
    bool is_for_file = t->is_for_file || needs_ordinary_records(t);
    note_journaled(t, t->writing, is_for_file);
    journal_record(t, &t->record, is_for_file);
    if (unlikely(t->reads.len)) journal_record(t, &t->reads, false);
    t->writing = NULL;
}

void receipt_table_mention(struct receipt_table *t, struct receipt_sender *s, bool is_for_file) {
    if (t->writing) end_record(t);
    put_sender(begin_record(&t->record), s, s->received, 0);
    t->writing = s;
    t->base = s->received;
    t->is_for_file = is_for_file;
}

/* --- the horizon --- */

/* Each server has a horizon of its own, so the stream does not get it. */
void receipt_table_begin_use(struct receipt_table *t) {
    if (t->is_in_use || t->writing) return;
    t->is_in_use = true;
    put_horizon(begin_record(&t->record), t);
    unit_append_message(t->keyspace, buf_slice(&t->record), true, false);
    t->record.len = 0;
}

static void set_horizon(struct receipt_table *t, int64_t horizon_ms) {
    struct slice key;
    void *sender;
    t->horizon_ms = horizon_ms;
    for (size_t cursor = 0; map_next(&t->senders, &cursor, &key, &sender);)
        ((struct receipt_sender *)sender)->horizon_ms = horizon_ms;
}

void receipt_table_distrust(struct receipt_table *t) {
    if (!t->is_in_use) return;
    set_horizon(t, io_wall_us(t->io) / 1000);
    t->is_in_use = false;
    receipt_table_begin_use(t);
}

/* --- adding receipts --- */

void receipt_table_note(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                        struct slice reply) {
    must(reply.len <= RECEIPT_SMALL_BYTES);
    if (unlikely(receipt_table_is_full(t) || number <= s->received)) return;
    if (s->first_noted == 0) s->first_noted = number;
    receipt_store(t, s, number, RECEIPT_REPLY, reply);
}

/* Receipts above RECEIPT_SMALL_BYTES are skipped, because they have been journaled already. */
static void put_noted(struct receipt_table *t, struct receipt_sender *s) {
    for (const struct receipt_entry *e = receipt_sender_from(s, s->first_noted);
         e && e < s->entries + s->count; e++)
        if (e->len <= RECEIPT_SMALL_BYTES)
            put_entry(&t->record, e->number - t->base, e->kind, receipt_contents(e));
    s->first_noted = 0;
}

/* Returns false if the proxy no longer needs the receipt. */
static inline bool add_to_record(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                                 enum receipt_kind kind, struct slice contents, bool is_for_file) {
    if (unlikely(number <= s->received)) return false;
    if (t->writing != s) receipt_table_mention(t, s, false);
    if (likely(is_for_file)) {
        if (s->first_noted) put_noted(t, s);
        t->is_for_file = true;
        s->last_in_file = MAX(s->last_in_file, number);
    }
    put_entry(&t->record, number - t->base, kind, contents);
    return true;
}

void receipt_table_add(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                       enum receipt_kind kind, struct slice contents, bool is_for_file) {
    if (add_to_record(t, s, number, kind, contents, is_for_file)) receipt_store(t, s, number, kind, contents);
}

bool receipt_table_allow(struct receipt_table *t, size_t len) {
    if (len > RECEIPT_BYTES_MAX) return false;
    int64_t now_us = io_elapsed_us(t->io);
    int64_t until_us =
        MAX(t->allowed_us, now_us - SECOND_US) + (int64_t)(len * SECOND_US / RECEIPT_BYTES_MAX);
    if (until_us > now_us) return false;
    t->allowed_us = until_us;
    return true;
}

void receipt_table_add_for_replicas(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                                    struct slice reply) {
    if (unlikely(number <= s->received)) return;
    if (t->writing != s) receipt_table_mention(t, s, false);
    if (t->reads.len == 0) put_sender(begin_record(&t->reads), s, t->base, 0);
    put_entry(&t->reads, number - t->base, RECEIPT_REPLY, reply);
    receipt_store(t, s, number, RECEIPT_REPLY, reply);
}

void receipt_table_add_read(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                            struct slice reply, bool is_for_file) {
    if (t->followers(t->owner) != FOLLOWERS_CURRENT)
        receipt_table_add(t, s, number, RECEIPT_REPLY, reply, is_for_file);
    else if (add_to_record(t, s, number, RECEIPT_NO_REPLY, SLICE(""), is_for_file))
        receipt_table_add_for_replicas(t, s, number, reply);
}

void receipt_table_add_outlined(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                                struct buf *reply, const struct outline_hole *holes, size_t hole_count) {
    struct buf outline = {0};
    outline_put(&outline, buf_slice(reply), holes, hole_count);
    if (add_to_record(t, s, number, RECEIPT_OUTLINE, buf_slice(&outline), true))
        receipt_store_reply(t, s, number, reply);
    buf_deinit(&outline);
    buf_deinit(reply);
    receipt_table_flush(t);
}

/* --- dropping --- */

/* A sender that the append-only file lacks gets the file's horizon at a restart. The sender's blocked pop may
 * be older than that horizon, so the file must have the sender before the horizon moves. */
static void journal_drop(struct receipt_table *t, const struct receipt_sender *s) {
    bool is_for_file = !list_linked(&s->not_in_file) || needs_ordinary_records(t);
    while (is_for_file && !list_empty(&t->not_in_file)) {
        receipt_table_mention(t, LIST_OWNER(t->not_in_file.next, struct receipt_sender, not_in_file), true);
        end_record(t);
    }
    put_id(begin_record(&t->record), 'D', s->id);
    fields_put_number(&t->record, (uint64_t)t->horizon_ms);
    journal_record(t, &t->record, is_for_file);
}

/* A sender that has no connection was not used after `used_us`, unless this server was not the primary
 * then. */
static bool drop_oldest(struct receipt_table *t) {
    struct receipt_sender *s = LIST_OWNER(t->unused.next, struct receipt_sender, unused);
    int64_t unused_us = io_elapsed_us(t->io) - MAX(s->used_us, t->not_leading_us);
    must(s->session == NULL);
    if (unused_us < RECEIPT_LIFETIME_US && !receipt_table_is_full(t)) return false;
    const struct receipt_sender *repeater = receipt_sender_find(t, s->repeated_by);
    if (repeater && repeater->session && !receipt_table_is_full(t)) {
        receipt_sender_get(t, s->id);
        return true;
    }
    t->horizon_ms = MAX(t->horizon_ms, t->keyspace->now_ms - unused_us / 1000);
    journal_drop(t, s);
    receipt_sender_forget(t, s);
    map_shrink(&t->senders);
    return true;
}

/* The latest receipt does not count, so that a job of any size can have one. */
static __attribute__((noinline)) void keep_limit(struct receipt_table *t, struct receipt_sender *s) {
    const struct receipt_entry *latest = s->count ? &s->entries[s->count - 1] : NULL;
    if (latest == NULL || t->booked_bytes - mem_good_size(latest->len) <= RECEIPT_TABLE_BYTES_MAX) return;
    receipt_sender_release(t, s, latest->number);
    receipt_table_mention(t, s, true);
    end_record(t);
}

/* Senders are dropped along with other records, so that an idle primary journals nothing. */
static void drop_excess(struct receipt_table *t, struct receipt_sender *writer) {
    if (unlikely(receipt_table_is_full(t)) && list_empty(&t->unused)) keep_limit(t, writer);
    for (int i = 0; i < DROPS_AT_ONCE && !list_empty(&t->unused) && drop_oldest(t); i++) {
    }
}

void receipt_table_flush(struct receipt_table *t) {
    struct receipt_sender *s = t->writing;
    if (s == NULL) return;
    end_record(t);
    drop_excess(t, s);
}

/* --- loading and replaying --- */

static uint64_t take_id(struct fields *in) {
    uint64_t bytes = 0;
    if (in->rest.len < sizeof(bytes)) fields_fail(in);
    if (in->damaged) return 0;
    memcpy(&bytes, in->rest.ptr, sizeof(bytes));
    fields_skip(in, sizeof(bytes));
    return le64toh(bytes);
}

static void close_outline(struct receipt_table *t) {
    outline_deinit(&t->outline);
    t->keyspace->outlined_receipts = NULL;
}

/* Until the outline is filled, the receipt only says that its request has run. */
static void open_outline(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                         struct slice text) {
    receipt_store(t, s, number, RECEIPT_NO_REPLY, SLICE(""));
    t->outlined = (struct receipt_name){s->id, number};
    outline_open(&t->outline, text);
    t->keyspace->outlined_receipts = outline_has_hole(&t->outline) ? t : NULL;
}

void receipt_table_fill(struct receipt_table *t, struct slice bytes) {
    outline_fill(&t->outline, bytes);
    if (outline_has_hole(&t->outline)) return;
    struct receipt_sender *s = receipt_sender_find(t, t->outlined.sender);
    if (receipt_find(s, t->outlined.number) && outline_is_complete(&t->outline))
        receipt_store_reply(t, s, t->outlined.number, &t->outline.reply);
    close_outline(t);
}

static void load_sender(struct receipt_table *t, struct fields *in, bool is_in_file) {
    uint64_t id = take_id(in), received = fields_number(in, INT64_MAX), passed = fields_number(in, INT64_MAX);
    bool is_fenced = fields_number(in, 1);
    int64_t horizon_ms = (int64_t)fields_number(in, INT64_MAX);
    if (in->damaged) return;
    struct receipt_sender *s = receipt_sender_get(t, id);
    note_journaled(t, s, is_in_file);
    s->is_fenced |= is_fenced;
    s->passed = MAX(s->passed, passed);
    if (horizon_ms) s->horizon_ms = horizon_ms;
    receipt_sender_release(t, s, received);
    while (in->rest.len) {
        uint64_t number = received + fields_number(in, INT64_MAX);
        enum receipt_kind kind = (enum receipt_kind)fields_number(in, INT8_MAX);
        struct slice contents = fields_bytes(in);
        if (in->damaged || number <= s->received || contents.len > UINT32_MAX) continue;
        if (is_in_file) s->last_in_file = MAX(s->last_in_file, number);
        if (kind == RECEIPT_OUTLINE)
            open_outline(t, s, number, contents);
        else
            receipt_store(t, s, number, kind, contents);
    }
}

static void load_drop(struct receipt_table *t, struct fields *in) {
    struct receipt_sender *s = receipt_sender_find(t, take_id(in));
    int64_t horizon_ms = (int64_t)fields_number(in, INT64_MAX);
    if (in->damaged) return;
    t->horizon_ms = MAX(t->horizon_ms, horizon_ms);
    if (s) receipt_sender_forget(t, s);
    map_shrink(&t->senders);
}

static void load_horizon(struct receipt_table *t, struct fields *in) {
    int64_t horizon_ms = (int64_t)fields_number(in, INT64_MAX);
    if (in->damaged) return;
    set_horizon(t, horizon_ms);
    t->is_in_use = true;
}

/* Returns whether the record belongs into the append-only file. */
static bool load_record(struct receipt_table *t, struct slice text) {
    if (text.len == 0) return false;
    struct fields in = {.rest = {text.ptr + 1, text.len - 1}};
    bool is_for_file = text.ptr[0] < 'a';
    switch (text.ptr[0] - (is_for_file ? 0 : NOT_FOR_FILE)) {
    case 'S': load_sender(t, &in, is_for_file); break;
    case 'D': load_drop(t, &in); break;
    case 'H': load_horizon(t, &in); break;
    default: break;
    }
    return is_for_file;
}

/* No command follows an item of a snapshot, so an outline stays unfilled. Release 0.6.0 saves outlines as it
 * has received them. */
static void load(void *table, struct slice text) {
    load_record(table, text);
    close_outline(table);
}

static void replay(void *table, struct slice text, bool from_primary) {
    struct keyspace *ks = ((struct receipt_table *)table)->keyspace;
    if (!load_record(table, text)) return;
    state_journal(ks, &receipt_table_state, text);
    ks->dirty--; /* a receipt is no reason to save a snapshot */
}

void receipt_table_write(struct receipt_table *t, uint64_t id, uint64_t number, enum receipt_kind kind,
                         struct slice contents) {
    const struct receipt_sender *s = receipt_sender_get(t, id);
    struct buf text = {0};
    if (number <= s->received) return;
    if (contents.len > UINT32_MAX) kind = RECEIPT_NO_REPLY;
    if (kind == RECEIPT_NO_REPLY) contents.len = 0;
    put_sender(&text, s, s->received, 0);
    put_entry(&text, number - s->received, kind, contents);
    replay(t, buf_slice(&text), false);
    buf_deinit(&text);
}

static void each(void *table, state_visitor *visit, void *arg) {
    const struct receipt_table *t = table;
    struct buf text = {0};
    struct slice key;
    void *sender;
    put_horizon(&text, t);
    if (t->is_in_use) visit(arg, &receipt_table_state, buf_slice(&text));
    for (size_t cursor = 0; map_next(&t->senders, &cursor, &key, &sender);) {
        const struct receipt_sender *s = sender;
        if (!s->is_data) continue;
        buf_clear(&text);
        put_sender(&text, s, s->received, s->horizon_ms);
        for (const struct receipt_entry *e = s->entries; e < s->entries + s->count; e++)
            put_entry(&text, e->number - s->received, e->kind, receipt_contents(e));
        visit(arg, &receipt_table_state, buf_slice(&text));
    }
    buf_deinit(&text);
}

/* The next data may come from a release that keeps no receipts. If that data has a horizon, it replaces the
 * one set here. */
static void clear(void *table) {
    struct receipt_table *t = table;
    struct slice key;
    void *sender;
    t->horizon_ms = io_wall_us(t->io) / 1000;
    t->is_in_use = false;
    for (size_t cursor = 0; map_next(&t->senders, &cursor, &key, &sender);)
        receipt_sender_forget(t, sender);
    must(list_empty(&t->unused) && list_empty(&t->not_in_file));
    close_outline(t);
    buf_deinit(&t->drafts);
}

const struct state_kind receipt_table_state = {.name = STATE_RECEIPTS,
                                               .each = each,
                                               .load = load,
                                               .clear = clear,
                                               .is_always_cleared = true,
                                               .replay = replay};

/* --- drafts --- */

void receipt_table_complete_drafts(struct receipt_table *t, receipt_completer *complete, void *owner) {
    struct receipt_name *drafts = (struct receipt_name *)(void *)t->drafts.ptr;
    struct buf reply = {0};
    size_t left = 0;
    for (size_t i = 0; i < t->drafts.len / sizeof(*drafts); i++) {
        const struct receipt_entry *e =
            receipt_find(receipt_sender_find(t, drafts[i].sender), drafts[i].number);
        if (e == NULL || e->kind != RECEIPT_DRAFT) continue;
        buf_clear(&reply);
        enum receipt_kind kind = complete(owner, receipt_contents(e), &reply);
        if (kind == RECEIPT_DRAFT)
            drafts[left++] = drafts[i];
        else
            receipt_table_write(t, drafts[i].sender, drafts[i].number, kind, buf_slice(&reply));
    }
    t->drafts.len = left * sizeof(*drafts);
    buf_deinit(&reply);
}

static enum receipt_kind leave_draft(void *owner, struct slice draft, struct buf *reply) {
    return RECEIPT_DRAFT;
}

/* A replica completes no draft itself, but must not keep those that its primary has completed. */
void receipt_table_follow(struct receipt_table *t) {
    t->not_leading_us = io_elapsed_us(t->io);
    receipt_table_complete_drafts(t, leave_draft, NULL);
}
