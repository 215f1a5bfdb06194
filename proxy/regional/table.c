/* Keys are found by database and name, and fields by their key's address and their name. Other keys have one
 * cell. */
#include "proxy/regional/table.h"
#include "common/base/mem.h"

#define ID_MAX          (sizeof(uint64_t) + REGIONAL_NAME_MAX)
#define MAP_ENTRY_BYTES 96 /* slots and the head of the id, on average */
#define EVICTIONS_MAX   1024
#define SPARED_US       1000000 /* a client may be waiting for so new a value */
#define BELIEVED_US     1000000 /* an older deadline may have been extended, so its end outdates the key */

static struct slice id_of(char room[ID_MAX], uint64_t head, struct slice name) {
    must(name.len <= REGIONAL_NAME_MAX);
    memcpy(room, &head, sizeof(head));
    if (name.len) memcpy(room + sizeof(head), name.ptr, name.len);
    return (struct slice){room, sizeof(head) + name.len};
}

static size_t key_bytes(size_t name_len) {
    return mem_good_size(sizeof(struct regional_key) + name_len) + name_len + MAP_ENTRY_BYTES;
}

static size_t cell_bytes(enum settle_kind kind, size_t field_len) {
    return mem_good_size(sizeof(struct regional_cell) + field_len) +
           (kind == SETTLE_FIELD ? field_len + MAP_ENTRY_BYTES : 0);
}

/* --- removing --- */

static void remove_cell(struct regional_table *table, struct regional_cell *cell) {
    char room[ID_MAX];
    if (cell->key->kind == SETTLE_FIELD)
        map_remove(&table->fields, id_of(room, (uintptr_t)cell->key, regional_field(cell)));
    table->bytes -= cell_bytes(cell->key->kind, cell->field_len);
    list_remove(&cell->in_key);
    list_remove(&cell->queue);
    mem_free(cell);
}

static void remove_key(struct regional_table *table, struct regional_key *key) {
    char room[ID_MAX];
    LIST_FOR(at, next, &key->cells) remove_cell(table, LIST_OWNER(at, struct regional_cell, in_key));
    map_remove(&table->keys, id_of(room, (uint64_t)key->db, regional_name(key)));
    table->bytes -= key_bytes(key->name_len);
    mem_free(key);
}

static bool is_dirty(const struct regional_key *key) {
    return list_linked(&key->pending.link) || list_linked(&key->sent.link);
}

static bool is_at_rest(const struct regional_key *key) {
    if (key->is_sent || key->urgency != REGIONAL_IDLE) return false;
    must(!is_dirty(key));
    return true;
}

bool regional_shrink(struct regional_table *table, size_t bytes, int64_t now_us) {
    unsigned count = 0;
    LIST_EACH(struct regional_cell, cell, &table->idle, queue) {
        struct regional_key *key = cell->key;
        if (table->bytes <= bytes || count++ == EVICTIONS_MAX || now_us - cell->asked.at_us < SPARED_US)
            break;
        must(!cell->pending.exists && !cell->sent.exists);
        remove_cell(table, cell);
        if (list_empty(&key->cells) && is_at_rest(key)) remove_key(table, key);
    }
    map_shrink(&table->keys);
    map_shrink(&table->fields);
    return table->bytes <= bytes;
}

/* --- finding and adding --- */

struct regional_key *regional_find(const struct regional_table *table, int db, struct slice name) {
    char room[ID_MAX];
    return name.len > REGIONAL_NAME_MAX ? NULL : map_get(&table->keys, id_of(room, (uint64_t)db, name));
}

static struct regional_cell *find_cell(const struct regional_table *table, const struct regional_key *key,
                                       struct slice field) {
    char room[ID_MAX];
    if (key->kind == SETTLE_FIELD) return map_get(&table->fields, id_of(room, (uintptr_t)key, field));
    return list_empty(&key->cells) ? NULL : LIST_OWNER(key->cells.next, struct regional_cell, in_key);
}

static struct regional_key *add_key(struct regional_table *table, int db, struct slice name,
                                    enum settle_kind kind) {
    char room[ID_MAX];
    struct regional_key *key = mem_alloc(sizeof(*key) + name.len);
    *key = (struct regional_key){.kind = kind, .db = db, .name_len = (uint16_t)name.len};
    memcpy(key->name, name.ptr, name.len);
    list_init(&key->queue);
    list_init(&key->cells);
    list_init(&key->due_cells);
    list_init(&key->pending.link);
    list_init(&key->sent.link);
    map_put(&table->keys, id_of(room, (uint64_t)db, name), key);
    table->bytes += key_bytes(name.len);
    return key;
}

static struct regional_cell *add_cell(struct regional_table *table, struct regional_key *key,
                                      struct slice field) {
    char room[ID_MAX];
    struct regional_cell *cell = mem_zalloc(sizeof(*cell) + field.len);
    cell->key = key;
    cell->field_len = (uint16_t)field.len;
    if (field.len) memcpy(cell->field, field.ptr, field.len);
    list_init(&cell->queue);
    list_append(&key->cells, &cell->in_key);
    if (key->kind == SETTLE_FIELD) map_put(&table->fields, id_of(room, (uintptr_t)key, field), cell);
    table->bytes += cell_bytes(key->kind, field.len);
    return cell;
}

struct regional_cell *regional_use(struct regional_table *table, struct thread *t, int db, struct slice name,
                                   enum settle_kind kind, struct slice field) {
    struct regional_key *key = regional_find(table, db, name);
    if (key && key->kind != kind) {
        if (!is_at_rest(key)) return NULL;
        remove_key(table, key);
        key = NULL;
    }
    struct regional_cell *cell = key ? find_cell(table, key, field) : NULL;
    if (cell == NULL) {
        size_t needed = key_bytes(name.len) + cell_bytes(kind, field.len);
        if (key) regional_want_key(table, key, REGIONAL_DUE); /* which keeps it */
        if (!regional_shrink(table, t->conf->regional_memory - needed, io_now_us(t->io))) {
            t->stats.regional_no_room++;
            return NULL;
        }
        cell = add_cell(table, key ? key : add_key(table, db, name, kind), field);
    }
    regional_want_cell(table, cell);
    return cell;
}

/* --- what is to be settled --- */

static void enqueue(struct regional_table *table, struct regional_key *key) {
    list_remove(&key->queue);
    list_append(key->urgency == REGIONAL_URGENT ? &table->urgent : &table->due, &key->queue);
}

void regional_want_key(struct regional_table *table, struct regional_key *key,
                       enum regional_urgency urgency) {
    if (key->is_sent) urgency = REGIONAL_DUE; /* waiting clients ask again when its batch has ended */
    if (urgency <= key->urgency) return;
    key->urgency = urgency;
    if (!key->is_sent) enqueue(table, key);
}

void regional_want_cell(struct regional_table *table, struct regional_cell *cell) {
    if (cell->is_due) return;
    cell->is_due = true;
    list_remove(&cell->queue);
    list_append(&cell->key->due_cells, &cell->queue);
    regional_want_key(table, cell->key, REGIONAL_DUE);
}

void regional_note_change(struct regional_table *table, const struct thread *t, struct regional_key *key) {
    if (list_linked(&key->pending.link)) return;
    table->unsettled_keys += !is_dirty(key);
    key->pending.since = regional_moment(table, t);
    list_append(&table->unsettled, &key->pending.link);
    regional_want_key(table, key, REGIONAL_DUE);
}

struct regional_moment regional_oldest_change(const struct regional_table *table,
                                              const struct regional_key *key) {
    if (key ? !is_dirty(key) : list_empty(&table->unsettled)) return (struct regional_moment){UINT64_MAX, 0};
    if (key == NULL) return LIST_OWNER(table->unsettled.next, struct regional_unsettled, link)->since;
    return list_linked(&key->sent.link) ? key->sent.since : key->pending.since;
}

static void copy_age(struct regional_unsettled *to, struct regional_unsettled *from) {
    if (!list_linked(&from->link)) return;
    list_remove(&to->link);
    list_insert_after(&from->link, &to->link);
    to->since = from->since;
}

/* A hash may have more due fields than a batch takes. */
void regional_key_sent(struct regional_key *key) {
    bool is_whole = list_empty(&key->due_cells);
    must(!key->is_sent);
    key->is_sent = true;
    key->urgency = is_whole ? REGIONAL_IDLE : REGIONAL_URGENT;
    list_remove(&key->queue);
    copy_age(&key->sent, &key->pending);
    if (is_whole) list_remove(&key->pending.link);
}

void regional_key_returned(struct regional_table *table, struct regional_key *key, bool is_settled) {
    bool was_dirty = is_dirty(key);
    if (!is_settled) copy_age(&key->pending, &key->sent);
    list_remove(&key->sent.link);
    table->unsettled_keys -= was_dirty && !is_dirty(key);
    if (is_dirty(key)) regional_want_key(table, key, REGIONAL_DUE);
    key->is_sent = false;
    if (key->urgency != REGIONAL_IDLE)
        enqueue(table, key);
    else if (list_empty(&key->cells))
        remove_key(table, key);
}

/* --- expiry --- */

static void expire_limit(struct regional_cell *cell, int64_t now_ms) {
    if (cell->state.deadline_ms < now_ms) cell->state = (struct rate_state){0};
    if (cell->pending.until_ms <= now_ms) cell->pending = (struct regional_change){0};
    if (cell->sent.until_ms <= now_ms) cell->sent = (struct regional_change){0};
}

void regional_expire(struct regional_table *table, struct thread *t, struct regional_key *key) {
    int64_t now_ms = regional_now_ms(t, key);
    if (key->kind >= SETTLE_LIMIT && !list_empty(&key->cells))
        expire_limit(find_cell(table, key, SLICE("")), now_ms);
    if (key->deadline_ms == 0 || key->deadline_ms >= now_ms) return;
    LIST_EACH(struct regional_cell, cell, &key->cells, in_key) {
        t->stats.regional_expired += cell->pending.exists;
        cell->pending = cell->sent = (struct regional_change){0};
        cell->value = 0;
        cell->exists = false;
    }
    if (regional_owes_ttl(key)) { /* otherwise the owner could keep the key for good */
        key->lapsed_ms = key->deadline_ms;
        regional_note_change(table, t, key);
    }
    if (io_now_us(t->io) - key->asked.at_us > BELIEVED_US) key->overwritten_tick = ++table->tick;
    key->rule = SETTLE_IF_CREATED;
    key->deadline_ms = 0;
    key->exists = false;
}

/* --- lifecycle --- */

struct regional_table *regional_table_of(struct thread *t) {
    struct regional_table *table = mem_zalloc(sizeof(*table)), *earlier = NULL;
    uint64_t seed = (uintptr_t)table ^ (uint64_t)io_wall_us(t->io);
    io_lock_init(&table->lock);
    map_init(&table->keys, seed);
    map_init(&table->fields, seed);
    list_init(&table->due);
    list_init(&table->urgent);
    list_init(&table->idle);
    list_init(&table->unsettled);
    if (__atomic_compare_exchange_n(&t->crew->regional, &earlier, table, false, __ATOMIC_ACQ_REL,
                                    __ATOMIC_ACQUIRE))
        return table;
    regional_table_destroy(&table);
    return earlier;
}

void regional_table_destroy(struct regional_table **table) {
    struct slice id;
    void *key;
    if (*table == NULL) return;
    for (size_t cursor = 0; map_next(&(*table)->keys, &cursor, &id, &key);)
        remove_key(*table, key);
    must((*table)->bytes == 0);
    map_deinit(&(*table)->keys);
    map_deinit(&(*table)->fields);
    io_lock_deinit(&(*table)->lock);
    mem_free(*table);
    *table = NULL;
}
