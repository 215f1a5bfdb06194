/* The text of the records of transactions, and their way into the journal (see txn_records.h). */
#include "server/keyspace/state/txn_records.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include "common/base/split_number.h"
#include "server/memory/budget/budget.h"

static const char *const add_words[] = {[TXN_LOCK] = "lock ", [TXN_COMMIT] = "commit "};
static const char *const drop_words[] = {[TXN_LOCK] = "unlock ", [TXN_COMMIT] = "forget "};

/* --- queries --- */

const struct txn_record *txn_record_find(const struct keyspace *ks, enum txn_record_kind kind,
                                         struct slice id) {
    return map_get(&ks->txn.ids[kind], id);
}

const struct txn_record *txn_record_next(const struct keyspace *ks, enum txn_record_kind kind,
                                         const struct txn_record *record) {
    const struct link *head = &ks->txn.lists[kind], *next = record ? record->link.next : head->next;
    return next == head ? NULL : LIST_OWNER(next, struct txn_record, link);
}

size_t txn_record_count(const struct keyspace *ks, enum txn_record_kind kind) {
    return ks->txn.ids[kind].count;
}

const struct txn_record *txn_lock_of(const struct keyspace *ks, int db, struct slice key) {
    return txn_table_lock_of(&ks->txn, db, key);
}

const struct txn_record *txn_oldest_lock_in(const struct keyspace *ks, const struct slot_set *slots) {
    TXN_RECORDS_FOR(lock, ks, TXN_LOCK) {
        if (txn_lock_is_in(lock, slots)) return lock;
    }
    return NULL;
}

bool txn_record_is_stuck(const struct keyspace *ks, const struct txn_record *record) {
    return ks->now_ms - record->since_ms >= TXN_STUCK_MS;
}

void txn_lock_note_work(struct keyspace *ks, struct slice id) {
    struct txn_record *lock = map_get(&ks->txn.ids[TXN_LOCK], id);
    if (lock) lock->worked_ms = ks->now_ms - lock->since_ms;
}

bool txn_lock_is_idle(const struct keyspace *ks, const struct txn_record *lock) {
    return ks->now_ms - lock->since_ms - lock->worked_ms >= TXN_STUCK_MS;
}

void txn_records_clock_was_set(struct keyspace *ks, int64_t by_ms) {
    for (int kind = 0; kind < TXN_RECORD_KINDS; kind++)
        LIST_FOR(at, next, &ks->txn.lists[kind]) {
            LIST_OWNER(at, struct txn_record, link)->since_ms += by_ms;
        }
}

/* --- writing --- */

/* A commit record holds the writes of other shards, which are no data of this one or its replicas. Nor are
 * the two copies of a locked key's name, in the lock and in the index. */
static size_t exempt_bytes(const struct txn_record *r) {
    size_t bytes = r->kind == TXN_COMMIT ? r->payload.len : 0, index_bytes = 0;
    for (const struct txn_key *key = r->keys; key < r->keys + r->key_count; key++) {
        bytes += key->name.len;
        if (key->name.len) index_bytes += mem_good_size(key->name.len);
    }
    return bytes ? mem_good_size(bytes) + index_bytes : 0;
}

static void remove_record(struct keyspace *ks, const struct txn_record *r) {
    budget_book(ks->budget, ACCOUNT_BUFFERS, &(size_t){exempt_bytes(r)}, 0);
    txn_table_remove(&ks->txn, r);
}

static struct txn_record *add(struct keyspace *ks, enum txn_record_kind kind, struct slice id,
                              struct slice payload, const struct txn_key *keys, size_t key_count) {
    const struct txn_record head = {.kind = kind,
                                    .journaled = true,
                                    .since_ms = ks->now_ms,
                                    .stamp_s = ks->history.latest_s,
                                    .id = id,
                                    .payload = payload,
                                    .key_count = key_count};
    struct txn_record *r = txn_table_add(&ks->txn, &ks->pins, &head, keys);
    budget_book(ks->budget, ACCOUNT_BUFFERS, &(size_t){0}, exempt_bytes(r));
    return r;
}

static void put_field(struct buf *out, struct slice bytes) {
    char digits[NUM_INT64_CHARS_MAX];
    buf_append(out, digits, num_format_int64(digits, (int64_t)bytes.len));
    buf_append_char(out, ':');
    buf_append_slice(out, bytes);
}

static void put_further_field(struct buf *out, struct slice bytes) {
    buf_append_char(out, ' ');
    put_field(out, bytes);
}

static void print_record(const struct txn_record *r, struct buf *out) {
    char digits[NUM_INT64_CHARS_MAX];
    buf_append_str(out, add_words[r->kind]);
    put_field(out, r->id);
    put_further_field(out, r->payload);
    for (size_t i = 0; i < r->key_count; i++) {
        put_further_field(out, (struct slice){digits, num_format_int64(digits, r->keys[i].db)});
        put_further_field(out, r->keys[i].name);
    }
}

static void journal_change(struct keyspace *ks, const struct txn_record *r, bool dropped) {
    struct buf message = {0};
    if (dropped) {
        buf_append_str(&message, drop_words[r->kind]);
        put_field(&message, r->id);
    } else {
        print_record(r, &message);
    }
    state_journal(ks, &txn_records_state, buf_slice(&message));
    buf_deinit(&message);
}

const struct txn_record *txn_lock(struct keyspace *ks, struct slice id, struct slice payload,
                                  const struct txn_key *keys, size_t key_count, bool journaled) {
    for (size_t i = 0; i < key_count; i++)
        must(keys[i].db >= 0 && txn_lock_of(ks, keys[i].db, keys[i].name) == NULL);
    struct txn_record *lock = add(ks, TXN_LOCK, id, payload, keys, key_count);
    lock->journaled = journaled;
    if (journaled) journal_change(ks, lock, false);
    return lock;
}

const struct txn_record *txn_commit(struct keyspace *ks, struct slice id, struct slice payload) {
    const struct txn_record *record = add(ks, TXN_COMMIT, id, payload, NULL, 0);
    journal_change(ks, record, false);
    return record;
}

void txn_record_drop(struct keyspace *ks, const struct txn_record *record) {
    if (record->journaled) journal_change(ks, record, true);
    remove_record(ks, record);
}

static void each_record(void *keyspace, state_visitor *visit, void *arg) {
    const struct keyspace *ks = keyspace;
    struct buf text = {0};
    for (enum txn_record_kind kind = 0; kind < TXN_RECORD_KINDS; kind++) {
        TXN_RECORDS_FOR(r, ks, kind) {
            if (!r->journaled) continue;
            buf_clear(&text);
            print_record(r, &text);
            visit(arg, &txn_records_state, buf_slice(&text));
        }
    }
    buf_deinit(&text);
}

/* --- reading --- */

/* Takes a field and the space after it, if there is more. */
static bool take_field(struct slice *text, struct slice *out) {
    uint64_t len;
    if (!slice_take_number(text, ':', &len) || len > text->len) return false;
    *out = (struct slice){text->ptr, len};
    *text = (struct slice){text->ptr + len, text->len - len};
    return text->len == 0 || slice_take_prefix(text, " ");
}

static bool take_keys(struct slice text, struct buf *keys) {
    while (text.len) {
        struct slice digits, name;
        uint64_t db;
        if (!take_field(&text, &digits) || !num_parse_uint64(digits.ptr, digits.len, &db) || db > INT32_MAX ||
            !take_field(&text, &name))
            return false;
        buf_append(keys, &(struct txn_key){(int)db, name}, sizeof(struct txn_key));
    }
    return true;
}

static void remove_id(struct keyspace *ks, enum txn_record_kind kind, struct slice id) {
    const struct txn_record *record = txn_record_find(ks, kind, id);
    if (record) remove_record(ks, record);
}

/* A record replaces one with the same id, which a file that is merged into the data may bring. */
static bool load_record(struct keyspace *ks, enum txn_record_kind kind, struct slice text) {
    struct slice id, payload;
    struct buf keys = {0};
    bool ok = take_field(&text, &id) && take_field(&text, &payload) &&
              (kind == TXN_LOCK ? take_keys(text, &keys) : text.len == 0);
    if (ok) {
        remove_id(ks, kind, id);
        add(ks, kind, id, payload, (const struct txn_key *)(void *)keys.ptr,
            keys.len / sizeof(struct txn_key));
    }
    buf_deinit(&keys);
    return ok;
}

/* Returns false, and changes nothing, if the text is no record. */
static bool apply(struct keyspace *ks, struct slice text) {
    struct slice id;
    if (!ks->conf.slotted) return false;
    for (enum txn_record_kind kind = 0; kind < TXN_RECORD_KINDS; kind++) {
        if (slice_take_prefix(&text, add_words[kind])) return load_record(ks, kind, text);
        if (!slice_take_prefix(&text, drop_words[kind])) continue;
        if (!take_field(&text, &id) || text.len) return false;
        remove_id(ks, kind, id);
        return true;
    }
    return false;
}

static void load(void *keyspace, struct slice text) {
    apply(keyspace, text);
}

static void replay(void *keyspace, struct slice text, bool from_primary) {
    if (apply(keyspace, text)) state_journal(keyspace, &txn_records_state, text);
}

static void clear(void *keyspace) {
    for (enum txn_record_kind kind = 0; kind < TXN_RECORD_KINDS; kind++)
        for (const struct txn_record *r; (r = txn_record_next(keyspace, kind, NULL)) != NULL;)
            remove_record(keyspace, r);
}

const struct state_kind txn_records_state = {
    .name = "torc-txn",
    .each = each_record,
    .load = load,
    .clear = clear,
    .digest_name = "transactions",
    .replay = replay,
};
