/* An item is `<length of the id> <id><body>`. The body has the names as a further field, which coordinators
 * do not read. The journal carries it in a message of the receipts, where a
 * replica of release 0.5.0 expects it. Dropping is not journaled: each server does it by the same rules. */
#include "server/receipts/kept_replies.h"
#include "common/base/fields.h"
#include "common/base/hash.h"
#include "common/base/split.h"
#include "common/base/split_number.h"
#include "common/io/io.h"
#include "server/keyspace/txn_table.h"
#include "server/memory/budget/budget.h"

#define NAME_BYTES      8
#define NAMES_MARK      '#'
#define REPEATS_MARK    '!' /* replaces NAMES_MARK if any of the requests has been sent before */
#define ID_MARK         'r'
#define TABLE_BYTES_MAX ((size_t)16 << 20) /* reached only while a batch is stuck, or by an older release */
#define TICK_DROPS_MAX  4096

struct kept_entry {
    struct link by_age, in_origin;
    int64_t arrived_us;
    uint64_t counter;
    struct slice id, body; /* in `item` */
    size_t len;
    char item[];
};

/* --- ids --- */

void kept_replies_mark_id(struct buf *id, uint64_t distance) {
    char digits[NUM_INT64_CHARS_MAX];
    buf_append_char(id, '-');
    buf_append(id, digits, num_format_int64(digits, (int64_t)distance));
    buf_append_char(id, ID_MARK);
}

bool kept_replies_are_wanted(struct slice id) {
    return id.len && id.ptr[id.len - 1] == ID_MARK;
}

/* Returns the counter below which the coordinator has ended all batches, or 0. */
static uint64_t parse_id(struct slice id, uint64_t *counter) {
    uint64_t distance;
    size_t origin_len = txn_id_origin(id).len;
    struct slice word = {id.ptr + origin_len, id.len - origin_len};
    *counter = 0;
    if (!slice_take_number(&word, '-', counter) || !slice_take_number(&word, ID_MARK, &distance)) return 0;
    return distance < *counter ? *counter - distance : 0;
}

/* --- the table --- */

static size_t bytes_of(const struct kept_entry *e) {
    return mem_good_size(sizeof(*e) + e->len);
}

static void book(struct kept_replies *all, size_t bytes) {
    budget_book(all->keyspace->budget, ACCOUNT_BUFFERS, &all->bytes, bytes);
}

static void drop(struct kept_replies *all, struct kept_entry *e) {
    bool is_last = e->in_origin.next == e->in_origin.prev;
    list_remove(&e->in_origin);
    list_remove(&e->by_age);
    if (is_last) mem_free(map_remove(&all->origins, txn_id_origin(e->id)));
    book(all, all->bytes - bytes_of(e));
    mem_free(e);
}

static struct kept_entry *oldest_of(const struct kept_replies *all) {
    return all->bytes ? LIST_OWNER(all->by_age.next, struct kept_entry, by_age) : NULL;
}

static struct link *entries_of(struct kept_replies *all, struct slice origin) {
    struct link *entries = map_get(&all->origins, origin);
    if (entries) return entries;
    entries = mem_alloc(sizeof(*entries));
    list_init(entries);
    map_put(&all->origins, origin, entries);
    return entries;
}

/* Batches arrive nearly in the order of their counters, so only the first entries are compared. */
static void load(void *owner, struct slice item) {
    struct kept_replies *all = owner;
    struct slice rest = item;
    uint64_t id_len;
    if (all->keyspace == NULL || !slice_take_number(&rest, ' ', &id_len) || id_len > rest.len) return;
    struct kept_entry *e = mem_alloc(sizeof(*e) + item.len);
    const char *id = e->item + item.len - rest.len;
    *e = (struct kept_entry){.arrived_us = io_elapsed_us(all->io),
                             .id = {id, id_len},
                             .body = {id + id_len, rest.len - id_len},
                             .len = item.len};
    memcpy(e->item, item.ptr, item.len);
    uint64_t ended_below = parse_id(e->id, &e->counter);
    struct link *entries = entries_of(all, txn_id_origin(e->id));
    list_append(entries, &e->in_origin);
    list_append(&all->by_age, &e->by_age);
    book(all, all->bytes + bytes_of(e));
    LIST_EACH(struct kept_entry, earlier, entries, in_origin) {
        if (earlier->counter >= ended_below) break;
        drop(all, earlier);
    }
    while (all->bytes > TABLE_BYTES_MAX && oldest_of(all) != e)
        drop(all, oldest_of(all));
}

struct slice kept_replies_find(const struct kept_replies *all, struct slice id) {
    const struct link *entries =
        kept_replies_are_wanted(id) ? map_get(&all->origins, txn_id_origin(id)) : NULL;
    for (struct link *at = entries ? entries->prev : NULL; at != entries; at = at->prev) {
        const struct kept_entry *e = LIST_OWNER(at, struct kept_entry, in_origin);
        if (slice_eq(e->id, id)) return e->body;
    }
    return SLICE("");
}

void kept_replies_tick(struct kept_replies *all) {
    for (int i = 0; i < TICK_DROPS_MAX && oldest_of(all); i++) {
        if (io_elapsed_us(all->io) - oldest_of(all)->arrived_us < RECEIPT_LIFETIME_US) break;
        drop(all, oldest_of(all));
    }
}

/* --- names --- */

/* A name becomes a hash, in bytes that cannot end a token. */
void kept_replies_put_name(struct buf *names, const struct request_name *name) {
    uint64_t hash = XXH3_64bits((uint64_t[]){name->id, name->number}, 2 * sizeof(uint64_t));
    if (names->len == 0) buf_append_char(names, NAMES_MARK);
    if (name->is_repeat) names->ptr[0] = REPEATS_MARK;
    for (int i = 0; i < NAME_BYTES; i++, hash >>= 8)
        buf_append_char(names, (char)(hash | 0x80));
}

struct slice kept_replies_take_names(struct slice *watchers) {
    bool has_names = watchers->len && (watchers->ptr[0] == NAMES_MARK || watchers->ptr[0] == REPEATS_MARK);
    return has_names ? slice_take_until(watchers, ' ') : SLICE("");
}

static bool has_any_name(const struct kept_entry *e, struct slice names) {
    struct slice own = SLICE("");
    for (struct fields in = {.rest = e->body}; in.rest.len;)
        own = fields_bytes(&in);
    for (size_t i = 1; i + NAME_BYTES <= own.len; i += NAME_BYTES)
        for (size_t k = 1; k + NAME_BYTES <= names.len; k += NAME_BYTES)
            if (memcmp(own.ptr + i, names.ptr + k, NAME_BYTES) == 0) return true;
    return false;
}

/* Batches of the same coordinator do not count. That coordinator still has its receipts, and repeats a
 * request only if it left the request out of the earlier batch. */
bool kept_replies_have_applied(const struct kept_replies *all, struct slice id, struct slice names) {
    if (names.len == 0 || names.ptr[0] != REPEATS_MARK) return false;
    LIST_EACH(const struct kept_entry, e, &all->by_age, by_age) {
        if (!slice_eq(txn_id_origin(e->id), txn_id_origin(id)) && has_any_name(e, names)) return true;
    }
    return false;
}

/* --- as state --- */

static void replay(void *owner, struct slice item, bool from_primary) {
    struct kept_replies *all = owner;
    if (all->keyspace == NULL) return;
    load(all, item);
    receipts_journal_part(all->keyspace, item);
}

void kept_replies_write(struct kept_replies *all, struct slice id, struct slice names, struct slice body,
                        bool takes_data) {
    if (!kept_replies_are_wanted(id)) return;
    struct buf item = {0};
    char digits[NUM_INT64_CHARS_MAX];
    buf_append(&item, digits, num_format_int64(digits, (int64_t)id.len));
    buf_append_char(&item, ' ');
    buf_append_slice(&item, id);
    for (struct fields in = {.rest = body}; in.rest.len;) {
        struct slice replies = fields_bytes(&in);
        if (replies.len > RECEIPT_BYTES_MAX && !takes_data) replies.len = 0;
        fields_put_bytes(&item, replies);
    }
    fields_put_bytes(&item, names);
    replay(all, buf_slice(&item), false);
    buf_deinit(&item);
}

static void each(void *owner, state_visitor *visit, void *arg) {
    struct kept_replies *all = owner;
    if (all->bytes == 0) return;
    LIST_EACH(const struct kept_entry, e, &all->by_age, by_age) {
        visit(arg, &kept_replies_state, (struct slice){e->item, e->len});
    }
}

static void clear(void *all) {
    while (oldest_of(all))
        drop(all, oldest_of(all));
}

const struct state_kind kept_replies_state = {
    .name = RECEIPT_PARTS_STATE,
    .each = each,
    .load = load,
    .clear = clear,
    .replay = replay,
};

/* --- life --- */

void kept_replies_init(struct kept_replies *all, struct keyspace *ks, struct io *io) {
    *all = (struct kept_replies){.keyspace = ks, .io = io};
    map_init(&all->origins, 0);
    list_init(&all->by_age);
}

void kept_replies_deinit(struct kept_replies *all) {
    clear(all);
    map_deinit(&all->origins);
    all->keyspace = NULL;
}
