/* One lock guards the table. A healthy pool never takes it: reads check an atomic count of the servers with
 * stale keys, and writes count themselves in an atomic stripe, chosen by the key's hash.
 *
 * A replay reads the stripe, copies the key, and removes the hint under the lock if the stripe is unchanged.
 * A write changes the stripe first and looks for hints second. So the write either voids the replay, or finds
 * the hint gone and goes to the repaired copy too.
 *
 * The table is created on first use, so a proxy without copies has none. */
#include "proxy/servers/hints.h"
#include "common/base/map.h"
#include "common/base/mem.h"
#include "common/io/io_lock.h"
#include "common/metrics/info_text.h"
#include "proxy/servers/earlier_rings.h"
#include "proxy/servers/upstream.h"

#define STRIPES       8192
#define WRITE_BEGINS  ((UINT64_C(1) << 32) + 1) /* high half: writes begun; low half: writes running */
#define HINT_OVERHEAD 96                        /* charged for a hint, besides two copies of its key */
#define CONFLICTS_MAX 3
#define FENCE_US      250000
#define AWAITED_US    2000000 /* for so long, requests may wait for the repair of a copy that differs */
#define REPAIRED_US   1000000 /* by then, all threads have read the events of a repair */

#define LOAD(field)         __atomic_load_n(&(field), __ATOMIC_SEQ_CST)
#define STORE(field, value) __atomic_store_n(&(field), value, __ATOMIC_SEQ_CST)
#define ADD(field, value)   __atomic_add_fetch(&(field), value, __ATOMIC_SEQ_CST)

struct hint {
    struct link link;
    size_t len;
    int64_t awaited_until_us; /* 0 unless hints_add_differing has added it */
    unsigned conflicts;
    bool from_rebuild;
    char key[];
};

struct server_hints {
    uint64_t server, run_id;
    uint64_t address;       /* hash of the address that reported run_id */
    uint64_t distrusted_at; /* on the table's clock; 0: trusted */
    uint64_t gained_at;     /* the first change of the ring that gave it keys since its last rebuild, or 0 */
    struct hints_status status;
    struct map by_key;
    struct link queue;
    uint64_t dbs;  /* in which it has had hints since it last had none (hints_db_bit) */
    bool is_stale; /* refcounted in hints.stale_servers */
    bool warned;   /* the log has said that it reports no run id */
};

/* All fields are atomic. */
struct stripe {
    uint64_t writes;
    uint64_t last_mark; /* hints_mark_comparison */
    int64_t fenced_until_us;
};

/* Of the keys of one stripe. Both fields are atomic. */
struct last_repair {
    int64_t until_us;
    uint64_t key_hash; /* 0: several keys */
};

struct hints {
    struct io_lock lock;
    struct map servers;
    uint64_t clock;
    struct earlier_ring *earlier_rings; /* empty unless some server has gained keys */
    unsigned stale_servers;             /* atomic, like all that follows */
    int64_t fenced_until_us;            /* the latest of all stripes */
    uint64_t counters[HINTS_COUNTERS];
    uint64_t flushes; /* like stripe.writes */
    uint64_t takeovers;
    struct stripe stripes[STRIPES];
    struct last_repair last_repairs[STRIPES][HINTS_REPAIR_KINDS][ROUTER_COPIES_MAX];
};

/* --- the table --- */

static struct hints *table(struct thread *t) {
    struct hints *h = LOAD(t->crew->hints), *other = NULL;
    if (likely(h != NULL)) return h;
    h = mem_zalloc(sizeof(*h));
    io_lock_init(&h->lock);
    map_init(&h->servers, 0);
    h->flushes = UINT64_C(1) << 32; /* no version is 0 */
    if (__atomic_compare_exchange_n(&t->crew->hints, &other, h, false, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST))
        return h;
    io_lock_deinit(&h->lock);
    mem_free(h);
    return other;
}

static struct hints *lock(struct thread *t) {
    struct hints *h = table(t);
    io_lock_acquire(&h->lock);
    return h;
}

static struct server_hints *hints_of(struct thread *t, uint64_t server) {
    struct hints *h = table(t);
    struct slice id = {(const char *)&server, sizeof(server)};
    struct server_hints *r = map_get(&h->servers, id);
    if (r) return r;
    r = mem_zalloc(sizeof(*r));
    r->server = server;
    map_init(&r->by_key, upstream_hash(slice_of(t->crew->run_id)));
    list_init(&r->queue);
    map_put(&h->servers, id, r);
    return r;
}

static void publish(struct hints *h, struct server_hints *r) {
    r->status.has_new_keys = r->gained_at != 0;
    r->status.untrusted = r->distrusted_at || r->gained_at;
    r->status.count = r->by_key.count;
    bool is_stale = r->status.untrusted || r->status.count;
    if (is_stale != r->is_stale)
        STORE(h->stale_servers, is_stale ? h->stale_servers + 1 : h->stale_servers - 1);
    r->is_stale = is_stale;
}

static size_t cost_of(size_t key_len) {
    return HINT_OVERHEAD + 2 * key_len;
}

static void remove_hint(struct hints *h, struct server_hints *r, struct hint *hint) {
    map_remove(&r->by_key, (struct slice){hint->key, hint->len});
    list_remove(&hint->link);
    if (hint->from_rebuild)
        r->status.from_rebuild--;
    else
        r->status.bytes -= cost_of(hint->len);
    mem_free(hint);
    if (r->by_key.count == 0) {
        map_shrink(&r->by_key);
        r->dbs = 0;
    }
    publish(h, r);
}

static void forget_gains(struct hints *h, struct server_hints *r) {
    struct slice id;
    void *value;
    r->gained_at = 0;
    for (size_t cursor = 0; map_next(&h->servers, &cursor, &id, &value);)
        if (((const struct server_hints *)value)->gained_at) return;
    earlier_rings_clear(&h->earlier_rings);
}

static void clear(struct hints *h, struct server_hints *r) {
    if (r->gained_at) forget_gains(h, r);
    r->distrusted_at = r->status.flushes = r->status.same_as = 0;
    r->status.generation++;
    LIST_FOR(at, next, &r->queue) remove_hint(h, r, LIST_OWNER(at, struct hint, link));
    publish(h, r);
}

void hints_destroy(struct crew *crew) {
    struct hints *h = crew->hints;
    struct slice id;
    void *value;
    if (h == NULL) return;
    for (size_t cursor = 0; map_next(&h->servers, &cursor, &id, &value);)
        clear(h, value);
    for (size_t cursor = 0; map_next(&h->servers, &cursor, &id, &value);) {
        struct server_hints *r = value;
        map_deinit(&r->by_key);
        mem_free(r);
    }
    map_deinit(&h->servers);
    io_lock_deinit(&h->lock);
    mem_free(h);
    crew->hints = NULL;
}

/* --- names --- */

uint64_t hints_server_id(const char *name) {
    return upstream_hash(slice_of(name));
}

void hints_homes(const struct router *router, uint32_t place, struct homes *out) {
    out->count = ring_homes(&router->ring, place, out->shard);
    for (unsigned i = 0; i < out->count; i++)
        out->server[i] = hints_server_id(router->map->shards[out->shard[i]].name);
}

void hints_encode_key(struct buf *out, int db, struct slice name) {
    buf_append(out, &db, sizeof(db));
    buf_append_slice(out, name);
}

struct slice hints_decode_key(struct slice key, int *db) {
    memcpy(db, key.ptr, sizeof(*db));
    return (struct slice){key.ptr + sizeof(*db), key.len - sizeof(*db)};
}

/* --- reads --- */

bool hints_are_clear(struct thread *t) {
    const struct hints *h = LOAD(t->crew->hints);
    return h == NULL || LOAD(h->stale_servers) == 0;
}

struct hints_status hints_status(struct thread *t, uint64_t server) {
    if (LOAD(t->crew->hints) == NULL) return (struct hints_status){0};
    struct hints *h = lock(t);
    struct hints_status status = hints_of(t, server)->status;
    io_lock_release(&h->lock);
    return status;
}

bool hints_server_is_clear(struct thread *t, uint64_t server) {
    if (hints_are_clear(t)) return true;
    struct hints_status status = hints_status(t, server);
    return status.count == 0 && !status.untrusted;
}

static unsigned current_for(struct thread *t, const struct homes *homes, struct slice key) {
    unsigned trusted = 0, trusted_last = 0;
    uint64_t latest = 0, earliest_join = UINT64_MAX;
    int db;
    struct slice name = hints_decode_key(key, &db);
    for (unsigned i = 0; i < homes->count; i++) {
        const struct server_hints *r = hints_of(t, homes->server[i]);
        if (r->status.same_as || r->status.flushes & hints_db_bit(db) || map_get(&r->by_key, key)) continue;
        uint64_t joined_at =
            r->gained_at ? earlier_rings_joined_at(table(t)->earlier_rings, r->server, name, r->gained_at)
                         : 0;
        if (joined_at > earliest_join) continue;
        if (joined_at < earliest_join) latest = trusted = trusted_last = 0;
        earliest_join = joined_at;
        if (r->distrusted_at == 0) trusted |= 1u << i;
        if (r->distrusted_at <= latest) continue;
        latest = r->distrusted_at;
        trusted_last = 1u << i;
    }
    if (earliest_join) trusted &= -trusted; /* new homes may differ from each other, so one counts */
    return trusted ? trusted : trusted_last;
}

unsigned hints_current(struct thread *t, const struct homes *homes, struct hint_keys keys) {
    unsigned current = (1u << homes->count) - 1;
    if (hints_are_clear(t)) return current;
    struct hints *h = lock(t);
    for (unsigned i = 0; i < keys.count; i++)
        current &= current_for(t, homes, keys.of[i]);
    io_lock_release(&h->lock);
    return current;
}

bool hints_may_be_stale(struct thread *t, uint64_t server, struct slice name) {
    if (hints_are_clear(t)) return false;
    struct buf key = {0};
    struct hints *h = lock(t);
    const struct server_hints *r = hints_of(t, server);
    bool may_be_stale = r->status.untrusted || r->dbs == HINTS_ALL_DBS;
    for (uint64_t dbs = r->dbs; dbs && !may_be_stale; dbs &= dbs - 1) {
        buf_clear(&key);
        hints_encode_key(&key, __builtin_ctzll(dbs), name);
        may_be_stale = map_get(&r->by_key, buf_slice(&key)) != NULL;
    }
    io_lock_release(&h->lock);
    buf_deinit(&key);
    return may_be_stale;
}

/* --- writes --- */

static struct stripe *stripe_of(struct hints *h, struct slice key) {
    return &h->stripes[upstream_hash(key) % STRIPES];
}

uint64_t hints_version(struct thread *t, struct hint_keys keys) {
    struct hints *h = table(t);
    uint64_t version = LOAD(h->flushes);
    for (unsigned i = 0; i < keys.count; i++)
        version += LOAD(stripe_of(h, keys.of[i])->writes);
    return version;
}

static void count_write(struct hints *h, struct hint_keys keys, uint64_t delta) {
    if (keys.count == 0) ADD(h->flushes, delta);
    for (unsigned i = 0; i < keys.count; i++)
        ADD(stripe_of(h, keys.of[i])->writes, delta);
}

uint64_t hints_write_begins(struct thread *t, struct hint_keys keys) {
    uint64_t before = hints_version(t, keys);
    count_write(table(t), keys, WRITE_BEGINS);
    return hints_version_is_idle(before) ? before + keys.count * WRITE_BEGINS : 0;
}

void hints_write_ends(struct thread *t, struct hint_keys keys) {
    count_write(table(t), keys, UINT64_MAX);
}

/* Differs for each key, and after each write that begins in its stripe. */
static uint64_t present_mark(struct thread *t, struct slice key) {
    return upstream_hash(key) + (hints_version(t, (struct hint_keys){&key, 1}) >> 32);
}

uint64_t hints_mark_comparison(struct thread *t, struct slice key) {
    uint64_t mark = present_mark(t, key);
    STORE(stripe_of(table(t), key)->last_mark, mark);
    return mark;
}

enum hints_successor hints_successor(struct thread *t, struct slice key, uint64_t mark) {
    uint64_t present = present_mark(t, key);
    if (present == mark) return HINTS_SUCCESSOR_NONE;
    return present == LOAD(stripe_of(table(t), key)->last_mark) ? HINTS_SUCCESSOR_COMPARES
                                                                : HINTS_SUCCESSOR_OTHER;
}

static void distrust(struct hints *h, struct server_hints *r) {
    if (r->distrusted_at == 0) r->distrusted_at = ++h->clock;
    r->status.generation++;
    publish(h, r);
}

static const char *name_in(const struct topology *map, uint64_t server) {
    TOPOLOGY_FOR(i, map)
    if (hints_server_id(map->shards[i].name) == server) return map->shards[i].name;
    return NULL;
}

static void add(struct thread *t, uint64_t server, struct slice key, bool from_rebuild) {
    struct hints *h = table(t);
    struct server_hints *r = hints_of(t, server);
    if (map_get(&r->by_key, key)) return;
    if (!from_rebuild && r->status.bytes + cost_of(key.len) > t->conf->pool_hints_size) {
        if (r->distrusted_at == 0) ADD(h->counters[HINTS_OVERFLOWS], 1);
        r->status.overflowed = true;
        distrust(h, r);
        return;
    }
    struct hint *hint = mem_alloc(sizeof(*hint) + key.len);
    *hint = (struct hint){.len = key.len, .from_rebuild = from_rebuild};
    memcpy(hint->key, key.ptr, key.len);
    list_append(&r->queue, &hint->link);
    map_put(&r->by_key, key, hint);
    int db;
    hints_decode_key(key, &db);
    r->dbs |= hints_db_bit(db);
    if (from_rebuild)
        r->status.from_rebuild++;
    else
        r->status.bytes += cost_of(key.len);
    publish(h, r);
}

static void add_all(struct thread *t, const struct homes *homes, unsigned stale, struct slice key) {
    for (unsigned i = 0; i < homes->count; i++)
        if (stale >> i & 1) add(t, homes->server[i], key, false);
}

/* A key's last current copy gets no hint. */
static unsigned spared_copy(unsigned current, unsigned stale) {
    return current & ~stale ? 0 : current & -current;
}

unsigned hints_add(struct thread *t, const struct homes *homes, unsigned stale, struct hint_keys keys) {
    if (stale == 0) return hints_current(t, homes, keys);
    unsigned remaining = (1u << homes->count) - 1;
    struct hints *h = lock(t);
    for (unsigned i = 0; i < keys.count; i++) {
        unsigned current = current_for(t, homes, keys.of[i]);
        unsigned spared = spared_copy(current, stale);
        add_all(t, homes, stale & ~spared, keys.of[i]);
        remaining &= (current & ~stale) | spared;
    }
    io_lock_release(&h->lock);
    return remaining;
}

void hints_add_differing(struct thread *t, const struct homes *homes, unsigned stale, struct hint_keys keys) {
    struct hints *h = lock(t);
    for (unsigned k = 0; k < keys.count; k++) {
        unsigned current = current_for(t, homes, keys.of[k]);
        unsigned hinted = stale & ~spared_copy(current, stale);
        add_all(t, homes, hinted, keys.of[k]);
        for (unsigned i = 0; i < homes->count; i++) {
            struct hint *hint = map_get(&hints_of(t, homes->server[i])->by_key, keys.of[k]);
            if (hint && (hinted & current) >> i & 1) hint->awaited_until_us = io_now_us(t->io) + AWAITED_US;
        }
    }
    io_lock_release(&h->lock);
}

static bool only_differs(struct thread *t, const struct server_hints *r, struct hint_keys keys) {
    bool differs = false;
    for (unsigned k = 0; k < keys.count; k++) {
        const struct hint *hint = map_get(&r->by_key, keys.of[k]);
        if (hint && hint->awaited_until_us <= io_now_us(t->io)) return false;
        differs |= hint != NULL;
    }
    return differs && !r->status.untrusted && !r->status.late;
}

unsigned hints_differing(struct thread *t, const struct homes *homes, struct hint_keys keys) {
    unsigned differing = 0;
    if (hints_are_clear(t)) return 0;
    struct hints *h = lock(t);
    for (unsigned i = 0; i < homes->count; i++)
        if (only_differs(t, hints_of(t, homes->server[i]), keys)) differing |= 1u << i;
    io_lock_release(&h->lock);
    return differing;
}

void hints_force(struct thread *t, uint64_t server, struct slice key) {
    struct hints *h = lock(t);
    add(t, server, key, false);
    io_lock_release(&h->lock);
}

void hints_distrust(struct thread *t, uint64_t server, uint64_t flushes) {
    struct hints *h = lock(t);
    struct server_hints *r = hints_of(t, server);
    r->status.flushes |= flushes;
    distrust(h, r);
    io_lock_release(&h->lock);
}

void hints_note_ring(struct thread *t, const struct router *old, const struct router *now) {
    bool gains[RING_NODES_MAX] = {false};
    if (!earlier_rings_find_gains(old, now, gains)) return;
    struct hints *h = lock(t);
    earlier_rings_add(&h->earlier_rings, old, ++h->clock);
    TOPOLOGY_FOR(i, now->map) {
        if (!gains[i]) continue;
        struct server_hints *r = hints_of(t, hints_server_id(now->map->shards[i].name));
        if (r->gained_at == 0) r->gained_at = h->clock;
        r->status.generation++;
        publish(h, r);
    }
    io_lock_release(&h->lock);
}

void hints_note_late(struct thread *t, uint64_t server, bool is_late) {
    struct hints *h = lock(t);
    struct hints_status *status = &hints_of(t, server)->status;
    must(is_late || status->late > 0);
    status->late = is_late ? status->late + 1 : status->late - 1;
    status->late_ended += !is_late;
    io_lock_release(&h->lock);
}

/* Returns the name of another server of the map that is in use with this run id, or NULL. */
static const char *find_same(struct thread *t, const struct topology *map, uint64_t server, uint64_t run_id) {
    TOPOLOGY_FOR(i, map) {
        const struct topology_shard *shard = &map->shards[i];
        const struct server_hints *r = hints_of(t, hints_server_id(shard->name));
        if (r->server != server && r->run_id == run_id && r->status.same_as == 0 &&
            r->address == upstream_hash(slice_of(shard->primary.at)))
            return shard->name;
    }
    return NULL;
}

void hints_note_run_id(const struct upstream *u, struct slice reply) {
    struct thread *t = u->thread;
    const char *name = u->shard;
    struct slice run_id_text = info_text_field(reply, "run_id");
    uint64_t run_id = run_id_text.len ? upstream_hash(run_id_text) : 0;
    struct hints *h = lock(t);
    struct server_hints *r = hints_of(t, hints_server_id(name));
    bool restarted = run_id && r->run_id && run_id != r->run_id, warns = run_id == 0 && !r->warned;
    r->warned |= warns;
    const char *same = run_id ? find_same(t, *u->traffic->map, r->server, run_id) : NULL;
    bool is_new_duplicate = same && r->status.same_as == 0;
    if (run_id) {
        r->run_id = run_id;
        r->address = upstream_hash(slice_of(u->at));
        r->status.same_as = same ? hints_server_id(same) : 0;
    }
    if (restarted || is_new_duplicate) {
        r->status.restarts++;
        distrust(h, r);
    }
    io_lock_release(&h->lock);
    if (restarted) log_warning(t->log, "Server '%s' has restarted, and may have lost writes", name);
    if (is_new_duplicate)
        log_warning(t->log,
                    "Server '%s' at %s is the same process as '%s', and is not used. Remove one of them from "
                    "the pool",
                    name, u->at, same);
    if (warns)
        log_warning(t->log,
                    "Server '%s' does not report its run_id, so it may serve old values after a restart. "
                    "Give 'server-user' the permission +info",
                    name);
}

bool hints_have_fences(struct thread *t) {
    return !hints_are_clear(t) && LOAD(table(t)->fenced_until_us) > io_now_us(t->io);
}

bool hints_are_fenced(struct thread *t, struct hint_keys keys) {
    for (unsigned i = 0; i < keys.count; i++)
        if (LOAD(stripe_of(table(t), keys.of[i])->fenced_until_us) > io_now_us(t->io)) return true;
    return false;
}

/* --- events and invalidations --- */

void hints_note_repair(struct thread *t, struct slice key, unsigned home, enum hints_repair kind) {
    uint64_t hash = upstream_hash(key);
    struct last_repair *last = &table(t)->last_repairs[hash % STRIPES][kind][home];
    bool has_other_key = LOAD(last->until_us) > io_now_us(t->io) && LOAD(last->key_hash) != hash;
    STORE(last->key_hash, has_other_key ? 0 : hash);
    STORE(last->until_us, io_now_us(t->io) + REPAIRED_US);
}

unsigned hints_without_repaired(struct thread *t, struct slice key, unsigned homes, enum hints_repair kind) {
    uint64_t hash = upstream_hash(key);
    const struct last_repair *last = table(t)->last_repairs[hash % STRIPES][kind];
    unsigned left = 0, oldest = 0;
    int64_t oldest_us = INT64_MAX;
    for (unsigned i = 0; i < ROUTER_COPIES_MAX; i++) {
        if (!(homes >> i & 1)) continue;
        int64_t until_us = LOAD(last[i].until_us);
        uint64_t repaired = LOAD(last[i].key_hash);
        if (until_us <= io_now_us(t->io) || (repaired && repaired != hash)) left |= 1u << i;
        if (until_us >= oldest_us) continue;
        oldest_us = until_us;
        oldest = 1u << i;
    }
    return left ? left : oldest;
}

void hints_note_takeover(struct thread *t) {
    ADD(table(t)->takeovers, 1);
}

uint64_t hints_takeovers(struct thread *t) {
    const struct hints *h = LOAD(t->crew->hints);
    return h ? LOAD(h->takeovers) : 0;
}

/* --- repair --- */

unsigned hints_next(struct thread *t, uint64_t server, struct buf *out, unsigned max) {
    struct hints *h = lock(t);
    struct server_hints *r = hints_of(t, server);
    unsigned count = r->by_key.count < max ? (unsigned)r->by_key.count : max;
    for (unsigned i = 0; i < count; i++) {
        struct hint *hint = LIST_OWNER(r->queue.next, struct hint, link);
        buf_clear(&out[i]);
        buf_append(&out[i], hint->key, hint->len);
        list_remove(&hint->link);
        list_append(&r->queue, &hint->link);
    }
    io_lock_release(&h->lock);
    return count;
}

/* A fenced hint goes first. If its fence expires all the same, it starts over at the end of the queue. */
static void set_fences(struct hints *h, struct hint_keys keys, int64_t until_us) {
    for (unsigned i = 0; i < keys.count; i++)
        STORE(stripe_of(h, keys.of[i])->fenced_until_us, until_us);
}

void hints_note_conflict(struct thread *t, uint64_t server, struct hint_keys keys) {
    struct slice key = keys.of[0];
    struct hints *h = lock(t);
    struct server_hints *r = hints_of(t, server);
    struct hint *hint = map_get(&r->by_key, key);
    struct stripe *stripe = stripe_of(h, key);
    int64_t now_us = io_now_us(t->io);
    if (hint && ++hint->conflicts == CONFLICTS_MAX) {
        set_fences(h, keys, now_us + FENCE_US);
        STORE(h->fenced_until_us, now_us + FENCE_US);
    }
    if (hint && hint->conflicts >= CONFLICTS_MAX) {
        if (LOAD(stripe->fenced_until_us) > now_us) {
            list_remove(&hint->link);
            list_prepend(&r->queue, &hint->link);
        } else {
            hint->conflicts = 0;
        }
    }
    io_lock_release(&h->lock);
}

bool hints_resolve(struct thread *t, uint64_t server, struct hint_keys keys, uint64_t version,
                   const struct homes *homes, unsigned stale) {
    struct slice key = keys.of[0];
    struct hints *h = lock(t);
    struct server_hints *r = hints_of(t, server);
    struct hint *hint = map_get(&r->by_key, key);
    bool is_unchanged = hints_version(t, keys) == version;
    if (hint && is_unchanged) {
        if (hint->conflicts >= CONFLICTS_MAX) set_fences(h, keys, 0);
        add_all(t, homes, stale, key);
        remove_hint(h, r, hint);
    }
    io_lock_release(&h->lock);
    return is_unchanged;
}

void hints_add_for_rebuild(struct thread *t, const struct homes *homes, unsigned home, struct slice key) {
    struct hints *h = lock(t);
    if (!(current_for(t, homes, key) >> home & 1)) add(t, homes->server[home], key, true);
    io_lock_release(&h->lock);
}

void hints_add_linked(struct thread *t, const struct homes *homes, unsigned home, struct slice key) {
    struct hints *h = lock(t);
    if (current_for(t, homes, key) & ~(1u << home)) add(t, homes->server[home], key, true);
    io_lock_release(&h->lock);
}

bool hints_is_from_rebuild(struct thread *t, uint64_t server, struct slice key) {
    struct hints *h = lock(t);
    const struct hint *hint = map_get(&hints_of(t, server)->by_key, key);
    bool is_from_rebuild = hint && hint->from_rebuild;
    io_lock_release(&h->lock);
    return is_from_rebuild;
}

bool hints_flushed(struct thread *t, uint64_t server, uint64_t flushes, uint64_t generation) {
    struct hints *h = lock(t);
    struct server_hints *r = hints_of(t, server);
    bool is_valid = r->status.generation == generation;
    if (is_valid) r->status.flushes &= ~flushes;
    io_lock_release(&h->lock);
    return is_valid;
}

bool hints_trust(struct thread *t, uint64_t server, uint64_t generation) {
    struct hints *h = lock(t);
    struct server_hints *r = hints_of(t, server);
    bool is_valid = r->status.generation == generation && r->status.flushes == 0;
    if (is_valid) {
        r->distrusted_at = 0;
        forget_gains(h, r);
        r->status.overflowed = false;
        publish(h, r);
    }
    io_lock_release(&h->lock);
    return is_valid;
}

void hints_retain(struct thread *t, const struct router *router) {
    const struct topology *map = router->map;
    struct hints *h = lock(t);
    struct slice id;
    void *value;
    for (size_t cursor = 0; map_next(&h->servers, &cursor, &id, &value);) {
        struct server_hints *r = value;
        if (r->is_stale && name_in(map, r->server) == NULL) clear(h, r);
        if (r->status.same_as && (router->copies == 1 || name_in(map, r->status.same_as) == NULL))
            r->status.same_as = 0;
    }
    io_lock_release(&h->lock);
}

void hints_count(struct thread *t, enum hints_counter counter) {
    ADD(table(t)->counters[counter], 1);
}

uint64_t hints_counter(struct thread *t, enum hints_counter counter) {
    const struct hints *h = LOAD(t->crew->hints);
    return h ? LOAD(h->counters[counter]) : 0;
}
