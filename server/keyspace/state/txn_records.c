/* The records of transactions, their indexes and their text (see txn_records.h).
 *
 *      one allocation:  | txn_record | keys | locked_key for each | id, payload, names |
 *
 * A map by name leads to the chain of the locks on keys of that name, which are in different databases. */
#include "server/keyspace/state/txn_records.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "server/keyspace/keyspace.h"

#define MESSAGE_PREFIX TXN_RECORDS_AUX " "
#define KEPT_MAP_SLOTS 4096

struct locked_key {
    struct locked_key *next;
    const struct txn_record *lock;
    int db;
    unsigned slot;
};

static const char *const add_words[] = {[TXN_LOCK] = "lock ", [TXN_COMMIT] = "commit "};
static const char *const drop_words[] = {[TXN_LOCK] = "unlock ", [TXN_COMMIT] = "forget "};

void txn_records_init(struct txn_records *t, uint64_t seed) {
    *t = (struct txn_records){0};
    map_init(&t->locked_keys, seed);
    for (int kind = 0; kind < TXN_RECORD_KINDS; kind++) {
        list_init(&t->lists[kind]);
        map_init(&t->ids[kind], seed);
    }
}

void txn_records_deinit(struct keyspace *ks) {
    txn_records_clear(ks);
    map_deinit(&ks->txn.locked_keys);
    for (int kind = 0; kind < TXN_RECORD_KINDS; kind++)
        map_deinit(&ks->txn.ids[kind]);
}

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
    for (const struct locked_key *k = map_get(&ks->txn.locked_keys, key); k; k = k->next)
        if (k->db == db || db == TXN_ANY_DB) return k->lock;
    return NULL;
}

static struct locked_key *locked_keys_of(const struct txn_record *lock) {
    return (struct locked_key *)(lock->keys + lock->key_count);
}

const struct txn_record *txn_oldest_lock_in(const struct keyspace *ks, const struct slot_set *slots) {
    TXN_RECORDS_FOR(lock, ks, TXN_LOCK) {
        for (size_t i = 0; i < lock->key_count; i++)
            if (slot_set_has(slots, locked_keys_of(lock)[i].slot)) return lock;
    }
    return NULL;
}

bool txn_record_is_stuck(const struct keyspace *ks, const struct txn_record *record) {
    return ks->now_ms - record->since_ms >= TXN_STUCK_MS;
}

void txn_records_clock_was_set(struct keyspace *ks, int64_t by_ms) {
    for (int kind = 0; kind < TXN_RECORD_KINDS; kind++)
        LIST_FOR(at, next, &ks->txn.lists[kind]) {
            LIST_OWNER(at, struct txn_record, link)->since_ms += by_ms;
        }
}

/* --- adding and removing --- */

static void index_key(struct keyspace *ks, const struct txn_record *lock, size_t i) {
    struct txn_records *t = &ks->txn;
    const struct txn_key *key = &lock->keys[i];
    struct locked_key *k = &locked_keys_of(lock)[i];
    *k = (struct locked_key){.lock = lock, .db = key->db, .slot = pins_slot(&ks->pins, key->db, key->name)};
    k->next = map_put(&t->locked_keys, key->name, k);
}

static void unindex_key(struct txn_records *t, const struct txn_record *lock, size_t i) {
    struct slice name = lock->keys[i].name;
    struct locked_key *k = &locked_keys_of(lock)[i], *first = map_remove(&t->locked_keys, name),
                      **at = &first;
    while (*at != k)
        at = &(*at)->next;
    *at = k->next;
    if (first) map_put(&t->locked_keys, name, first);
}

static struct slice copy_to(char **at, struct slice bytes) {
    struct slice copy = {*at, bytes.len};
    if (bytes.len) memcpy(*at, bytes.ptr, bytes.len);
    *at += bytes.len;
    return copy;
}

static struct txn_record *add(struct keyspace *ks, enum txn_record_kind kind, struct slice id,
                              struct slice payload, const struct txn_key *keys, size_t key_count) {
    size_t head = sizeof(struct txn_record) + key_count * (sizeof(*keys) + sizeof(struct locked_key));
    size_t bytes = id.len + payload.len;
    for (size_t i = 0; i < key_count; i++)
        bytes += keys[i].name.len;
    struct txn_record *r = mem_alloc(head + bytes);
    char *at = (char *)r + head;
    *r = (struct txn_record){.kind = kind, .journaled = true, .since_ms = ks->now_ms, .key_count = key_count};
    r->id = copy_to(&at, id);
    r->payload = copy_to(&at, payload);
    for (size_t i = 0; i < key_count; i++) {
        r->keys[i] = (struct txn_key){keys[i].db, copy_to(&at, keys[i].name)};
        index_key(ks, r, i);
    }
    list_append(&ks->txn.lists[kind], &r->link);
    const void *same_id = map_put(&ks->txn.ids[kind], id, r);
    must(same_id == NULL);
    return r;
}

static void remove_record(struct keyspace *ks, const struct txn_record *record) {
    struct txn_records *t = &ks->txn;
    struct txn_record *r = map_remove(&t->ids[record->kind], record->id);
    must(r == record);
    for (size_t i = r->key_count; i-- > 0;) /* a name that is repeated is then first in its chain */
        unindex_key(t, r, i);
    if (t->locked_keys.cap > KEPT_MAP_SLOTS) map_shrink(&t->locked_keys);
    t->releases += r->kind == TXN_LOCK;
    list_remove(&r->link);
    mem_free(r);
}

void txn_records_clear(struct keyspace *ks) {
    for (enum txn_record_kind kind = 0; kind < TXN_RECORD_KINDS; kind++)
        while (txn_record_count(ks, kind))
            remove_record(ks, txn_record_next(ks, kind, NULL));
}

/* --- writing --- */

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

static void journal_message(struct keyspace *ks, struct slice message) {
    unit_journal_before(ks, keyspace_database(ks, 0), (struct slice[]){SLICE("PING"), message}, 2);
    ks->txn.was_journaled = true;
    ks->dirty++;
}

static void journal_change(struct keyspace *ks, const struct txn_record *r, bool dropped) {
    struct buf message = {0};
    buf_append_str(&message, MESSAGE_PREFIX);
    if (dropped) {
        buf_append_str(&message, drop_words[r->kind]);
        put_field(&message, r->id);
    } else {
        print_record(r, &message);
    }
    journal_message(ks, buf_slice(&message));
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

void txn_records_save(const struct keyspace *ks, bool as_messages,
                      void (*put)(void *owner, struct slice text), void *owner) {
    struct buf text = {0};
    for (enum txn_record_kind kind = 0; kind < TXN_RECORD_KINDS; kind++) {
        TXN_RECORDS_FOR(r, ks, kind) {
            if (!r->journaled) continue;
            buf_clear(&text);
            if (as_messages) buf_append_str(&text, MESSAGE_PREFIX);
            print_record(r, &text);
            put(owner, buf_slice(&text));
        }
    }
    buf_deinit(&text);
}

/* --- reading --- */

static bool take_prefix(struct slice *text, const char *prefix) {
    size_t len = strlen(prefix);
    if (text->len < len || memcmp(text->ptr, prefix, len) != 0) return false;
    *text = (struct slice){text->ptr + len, text->len - len};
    return true;
}

/* Takes a field and the space after it, if there is more. */
static bool take_field(struct slice *text, struct slice *out) {
    const char *colon = text->len ? memchr(text->ptr, ':', text->len) : NULL;
    uint64_t len;
    if (colon == NULL || !num_parse_uint64(text->ptr, (size_t)(colon - text->ptr), &len)) return false;
    size_t left = text->len - (size_t)(colon + 1 - text->ptr);
    if (len > left) return false;
    *out = (struct slice){colon + 1, len};
    *text = (struct slice){colon + 1 + len, left - len};
    return text->len == 0 || take_prefix(text, " ");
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

bool txn_records_load(struct keyspace *ks, struct slice text) {
    struct slice id;
    if (!ks->conf.slotted) return false;
    for (enum txn_record_kind kind = 0; kind < TXN_RECORD_KINDS; kind++) {
        if (take_prefix(&text, add_words[kind])) return load_record(ks, kind, text);
        if (!take_prefix(&text, drop_words[kind])) continue;
        if (!take_field(&text, &id) || text.len) return false;
        remove_id(ks, kind, id);
        return true;
    }
    return false;
}

void txn_records_replay(struct keyspace *ks, struct slice message) {
    struct slice text = message;
    if (take_prefix(&text, MESSAGE_PREFIX) && txn_records_load(ks, text)) journal_message(ks, message);
}
