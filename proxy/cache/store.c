/* Reads are counted in a fixed table without names. A counter belongs to one hash at a time, and a read of
 * another hash takes one off, so a frequent key keeps its counter among many rare ones. Unlike the sampled
 * sketch behind MEMORY HOTKEYS, this sees every read and only reads, and follows a change within a period. */
#include "proxy/cache/store.h"
#include "common/base/mem.h"
#include "common/base/panic.h"

#define COUNTERS       4096
#define KEYS_MAX       4096
#define REPLY_MAX      (1024 * 1024)
#define REPLY_SHARE    4  /* a reply may take one part in this many of the limit */
#define MAP_SLOT_BYTES 64 /* an estimate of what a map needs for a pair, besides its key */

struct cache_counter {
    uint64_t hash;
    unsigned reads;
};

static struct slice bytes_of(const uint64_t *hash) {
    return (struct slice){(const char *)hash, sizeof(*hash)};
}

/* --- entries --- */

void cache_store_drop(struct cache_store *s, struct cache_entry *e) {
    must(s->bytes >= e->bytes);
    s->bytes -= e->bytes;
    map_remove(&s->entries, buf_slice(&e->id));
    list_remove(&e->by_use);
    list_remove(&e->of_key);
    buf_deinit(&e->id);
    buf_deinit(&e->reply);
    mem_free_sized(e, sizeof(*e));
}

static void drop_entries_of(struct cache_store *s, struct cache_key *key) {
    LIST_FOR(at, next, &key->entries) cache_store_drop(s, LIST_OWNER(at, struct cache_entry, of_key));
}

bool cache_store_drop_key(struct cache_store *s, uint64_t hash) {
    struct cache_key *key = map_get(&s->keys, bytes_of(&hash));
    if (key == NULL || list_empty(&key->entries)) return false;
    drop_entries_of(s, key);
    return true;
}

void cache_store_drop_all(struct cache_store *s) {
    LIST_FOR(at, next, &s->by_use) cache_store_drop(s, LIST_OWNER(at, struct cache_entry, by_use));
}

/* `spared` may be NULL. */
static void evict(struct cache_store *s, const struct cache_entry *spared) {
    LIST_EACH(struct cache_entry, e, &s->by_use, by_use) {
        if (s->bytes <= s->bytes_max) return;
        if (e == spared) continue;
        cache_store_drop(s, e);
        ++*s->evictions;
    }
}

static void charge(struct cache_store *s, struct cache_entry *e, size_t bytes) {
    e->bytes += bytes;
    s->bytes += bytes;
    evict(s, e);
}

struct cache_entry *cache_store_find(struct cache_store *s, struct slice id) {
    struct cache_entry *e = map_get(&s->entries, id);
    if (e == NULL) return NULL;
    list_remove(&e->by_use);
    list_append(&s->by_use, &e->by_use);
    return e;
}

struct cache_entry *cache_store_add(struct cache_store *s, struct cache_key *key, struct slice id) {
    struct cache_entry *e = mem_zalloc(sizeof(*e));
    buf_append_slice(&e->id, id);
    const struct cache_entry *replaced = map_put(&s->entries, id, e);
    must(replaced == NULL);
    list_append(&s->by_use, &e->by_use);
    list_append(&key->entries, &e->of_key);
    charge(s, e, sizeof(*e) + e->id.cap + id.len + MAP_SLOT_BYTES);
    return e;
}

bool cache_store_accepts(const struct cache_store *s, size_t reply_bytes) {
    return reply_bytes <= REPLY_MAX && reply_bytes <= s->bytes_max / REPLY_SHARE;
}

void cache_store_keep(struct cache_store *s, struct cache_entry *e, struct slice reply) {
    must(e->reply.len == 0 && cache_store_accepts(s, reply.len));
    buf_append_slice(&e->reply, reply);
    charge(s, e, e->reply.cap);
}

/* --- hot keys --- */

struct cache_key *cache_store_count_read(struct cache_store *s, uint64_t hash, unsigned reads_min) {
    struct cache_key *key = map_get(&s->keys, bytes_of(&hash));
    if (key) {
        key->reads++;
        return key;
    }
    if (unlikely(s->counters == NULL)) s->counters = mem_zalloc(COUNTERS * sizeof(*s->counters));
    struct cache_counter *counter = &s->counters[hash % COUNTERS];
    if (counter->reads && counter->hash != hash) {
        counter->reads--;
        return NULL;
    }
    counter->hash = hash;
    if (++counter->reads < reads_min || s->keys.count >= KEYS_MAX) return NULL;
    key = mem_zalloc(sizeof(*key));
    list_init(&key->entries);
    key->reads = counter->reads;
    counter->reads = 0;
    map_put(&s->keys, bytes_of(&hash), key);
    return key;
}

bool cache_store_missed_before(struct cache_store *s, uint64_t id_hash) {
    if (unlikely(s->missed == NULL)) s->missed = mem_zalloc(COUNTERS * sizeof(*s->missed));
    uint32_t *slot = &s->missed[id_hash % COUNTERS], before = *slot;
    *slot = (uint32_t)(id_hash >> 32);
    return *slot == before;
}

/* Also starts a new count for the other keys. */
static void remove_keys_below(struct cache_store *s, uint64_t reads) {
    struct slice name;
    void *value;
    for (size_t cursor = 0; map_next(&s->keys, &cursor, &name, &value);) {
        struct cache_key *key = value;
        if (key->reads >= reads) {
            key->reads = key->misses = 0;
            budget_end_period(&key->budget, BUDGET_OF_KEY);
            continue;
        }
        drop_entries_of(s, key);
        map_remove(&s->keys, name);
        mem_free_sized(key, sizeof(*key));
    }
    map_shrink(&s->keys);
    map_shrink(&s->entries);
}

void cache_store_end_period(struct cache_store *s, unsigned reads_min) {
    /* A full table keeps only keys above the average, so that a hotter key finds room. */
    uint64_t needed = (reads_min + 1) / 2, total = 0;
    struct slice name;
    void *value;
    for (size_t cursor = 0; s->keys.count >= KEYS_MAX && map_next(&s->keys, &cursor, &name, &value);)
        total += ((const struct cache_key *)value)->reads;
    if (total / KEYS_MAX >= needed) needed = total / KEYS_MAX + 1;
    remove_keys_below(s, needed);
    if (s->counters) memset(s->counters, 0, COUNTERS * sizeof(*s->counters));
}

/* --- lifecycle --- */

void cache_store_init(struct cache_store *s, uint64_t seed, uint64_t *evictions) {
    *s = (struct cache_store){0};
    s->evictions = evictions;
    map_init(&s->keys, seed);
    map_init(&s->entries, seed);
    list_init(&s->by_use);
}

void cache_store_limit(struct cache_store *s, size_t bytes_max) {
    s->bytes_max = bytes_max;
    evict(s, NULL);
}

void cache_store_reset(struct cache_store *s) {
    remove_keys_below(s, UINT64_MAX);
    must(s->bytes == 0);
    mem_free(s->counters);
    mem_free(s->missed);
    s->counters = NULL;
    s->missed = NULL;
}

void cache_store_deinit(struct cache_store *s) {
    cache_store_reset(s);
    map_deinit(&s->keys);
    map_deinit(&s->entries);
}
