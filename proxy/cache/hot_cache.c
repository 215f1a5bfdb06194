/* Invalidations make a change visible early, but no promise rests on them. An entry serves only reads that
 * come within hot-key-max-age of the time when its request was sent, whatever happens to connections,
 * primaries and slots. Own writes are handled by own_writes.h, and TTLs by fill.c. Rights are checked before
 * a command gets here. */
#include "proxy/cache/hot_cache.h"
#include "common/base/mem.h"
#include "common/commands/keys.h"
#include "proxy/cache/fill.h"
#include "proxy/cache/own_writes.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/routing/use_reports.h"
#include "proxy/servers/tracking/tracking_conns.h"

#define PERIOD_US    1000000  /* hot-key-min-reads is per second */
#define TOO_LARGE_US 10000000 /* a read whose reply was too large bypasses the cache for this long */
#define ID_BYTES_MAX 2048
#define MISSES_FREE  16 /* of a key in one period; after these only a read that recurs gets an entry */

struct hot_cache {
    struct clients *clients;
    struct cache_store store;
    struct tracking_conns *conns; /* NULL until a key is hot */
    struct map_listener listener;
    struct key_refs keys;                       /* scratch */
    struct buf id;                              /* scratch */
    int64_t period_us;                          /* when the current period began */
    struct budget budgets[TOPOLOGY_SHARDS_MAX]; /* by shard number */
};

static struct own_writes *writes_of(struct client *c) {
    if (unlikely(c->own_writes == NULL)) c->own_writes = mem_zalloc(sizeof(*c->own_writes));
    return c->own_writes;
}

void hot_cache_leave(struct client *c) {
    if (c->own_writes == NULL) return;
    own_writes_deinit(c->own_writes);
    mem_free_sized(c->own_writes, sizeof(*c->own_writes));
    c->own_writes = NULL;
}

/* --- changes on the servers --- */

static void drop_all(struct hot_cache *cache) {
    cache->clients->thread->stats.cache_flushes += !list_empty(&cache->store.by_use);
    cache_store_drop_all(&cache->store);
}

static void drop_key(struct hot_cache *cache, uint64_t hash) {
    cache->clients->thread->stats.cache_invalidations += cache_store_drop_key(&cache->store, hash);
}

static void on_invalidated(struct tracking_conns *tc, struct slice names, bool all) {
    const char *at = names.ptr, *end = names.ptr + names.len;
    struct resp_token token;
    if (all) drop_all(tc->owner);
    while (resp_token_next(&at, end, &token))
        drop_key(tc->owner, upstream_hash(token.text));
}

static void on_invalidations_lost(struct tracking_conns *tc, const struct upstream *u) {
    drop_all(tc->owner);
}

static void on_slots_moved(struct tracking_conns *tc, const struct slot_set *slots) {
    drop_all(tc->owner);
}

static void on_settled(struct tracking_conns *tc) {}

static const struct tracking_conns_ops conns_ops = {on_invalidated, on_invalidations_lost, on_slots_moved,
                                                    on_settled};

static void on_map_changed(struct map_listener *l, const struct topology *old, const struct topology *now) {
    drop_all(LIST_OWNER(l, struct hot_cache, listener));
}

/* --- writes of clients --- */

void hot_cache_observe(struct client *c, const struct command_spec *spec, const struct slice *argv,
                       int argc) {
    struct hot_cache *cache = c->clients->hot_cache;
    struct own_writes *writes = writes_of(c);
    own_writes_settle(writes, c, &cache->store);
    if (!own_writes_applies(spec)) return;
    /* A script may write keys that it has not declared. */
    if (spec->acl & ACL_SCRIPTING || command_keys(spec, argv, argc, &cache->keys) != KEYS_OK ||
        cache->keys.count == 0) {
        own_writes_add_any_key(writes);
        return;
    }
    for (int i = 0; i < cache->keys.count; i++) {
        uint64_t hash = upstream_hash(argv[cache->keys.refs[i].pos]);
        own_writes_add_key(writes, hash);
        drop_key(cache, hash);
    }
}

/* --- reads --- */

/* After WATCH, an old value would let EXEC overwrite a change. A client with tracking would keep an old value
 * for good, because its invalidation may already have come. A fill would count as a use despite NO-TOUCH. */
static bool may_use_cache(const struct client *c) {
    return !c->transaction && !c->own && !c->tracker &&
           !(c->flags & (CLIENT_READWRITE | CLIENT_NO_TOUCH | CLIENT_OWN_CREDENTIALS));
}

/* Writes into `id` all that the reply depends on, besides the data. False: it is too long. */
static bool make_id(const struct cache_read *read, struct buf *id) {
    const uint32_t head[] = {(uint32_t)read->db, read->proto, read->spec->id};
    buf_clear(id);
    buf_append(id, (const char *)head, sizeof(head));
    for (int i = 1; i < read->argc; i++) {
        uint16_t len = (uint16_t)read->argv[i].len;
        if (id->len + sizeof(len) + read->argv[i].len > ID_BYTES_MAX) return false;
        buf_append(id, (const char *)&len, sizeof(len));
        buf_append_slice(id, read->argv[i]);
    }
    return true;
}

static bool is_usable(const struct cache_entry *e, const struct client *c) {
    int64_t now_us = io_now_us(c->thread->io);
    return !e->is_too_large && e->serial > c->own_writes->entries_after && now_us < e->expires_us &&
           now_us - e->asked_us < (int64_t)c->thread->conf->hot_key_max_age_ms * 1000;
}

static void reply_from(struct client *c, const struct command_spec *spec, const struct cache_entry *e) {
    struct command_stat *stat = &c->clients->commands[spec->id];
    resp_raw(client_reply_begin(c), e->reply.ptr, e->reply.len);
    client_reply_end(c);
    stat->calls++;
    histogram_record(&stat->took, 0);
    c->thread->stats.cache_hits++;
}

static struct request *create_waiter(struct client *c, const struct command_spec *spec) {
    c->order.flight.effects |= EFFECT(CACHE_FILL);
    return deferred_create(c, spec);
}

/* Fields that are read once must not spend what a popular field of the same hash saves. */
static bool is_worth_an_entry(struct hot_cache *cache, struct cache_key *key) {
    if (key->misses >= MISSES_FREE)
        return cache_store_missed_before(&cache->store, upstream_hash(buf_slice(&cache->id)));
    key->misses++;
    return true;
}

static bool decline(struct client *c) {
    c->thread->stats.cache_declined++;
    return false;
}

/* A read that needs no request of its own still counts as a use. The first one in a report saves nothing. */
static void note_saved_read(struct client *c, struct cache_key *key, uint16_t shard, struct slice name) {
    struct hot_cache *cache = c->clients->hot_cache;
    if (use_reports_add_key(c, name)) return;
    budget_note_saved_command(&key->budget, BUDGET_OF_KEY);
    budget_note_saved_command(&cache->budgets[shard], BUDGET_OF_SHARD);
}

/* False: it cannot be paid for, or the primary is down. The usual route then knows whether to wait, ask a
 * replica or fail. */
static bool start_fill(struct client *c, struct cache_read *read, struct cache_key *key) {
    struct hot_cache *cache = c->clients->hot_cache;
    struct servers *s = c->servers;
    uint16_t shard = router_owner(&s->router, router_key_place(&s->router, c->db, read->argv[1]));
    const struct upstream *u = shard == TOPOLOGY_NONE ? NULL : servers_upstream(s, shard);
    if (u == NULL || u->ejected || upstream_is_down(u)) return false;
    int cost = cache_fill_extra_commands(read->spec);
    if (!budget_allows(key->budget, BUDGET_OF_KEY, cost) ||
        !budget_allows(cache->budgets[shard], BUDGET_OF_SHARD, cost))
        return decline(c);
    budget_spend(&key->budget, cost);
    budget_spend(&cache->budgets[shard], cost);
    if (cache->conns == NULL) {
        cache->conns = tracking_conns_create(s, &conns_ops, cache, true, NULL, 0);
        tracking_conns_is_ready(cache->conns); /* opens the invalidation connections */
    }
    read->conns_id = cache->conns->number;
    struct request *waiter = create_waiter(c, read->spec);
    struct cache_entry *e = cache_store_add(&cache->store, key, buf_slice(&cache->id));
    e->shard = shard;
    cache_fill_start(read, e, waiter);
    return true;
}

bool hot_cache_serve(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    struct hot_cache *cache = c->clients->hot_cache;
    struct thread *t = c->thread;
    if (!cache_fill_supports(spec, argc) || !may_use_cache(c)) return false;
    uint64_t hash = upstream_hash(argv[1]);
    struct cache_key *key = cache_store_count_read(&cache->store, hash, (unsigned)t->conf->hot_key_min_reads);
    if (key == NULL || own_writes_cover(c->own_writes, hash)) return false;
    if (!topology_may_keep(c->servers->map, t->conf->site, c->db, argv[1])) return false;
    struct cache_read read = {c->clients, &cache->store, 0, spec, argv, argc, c->db, c->out.writer.proto};
    if (!make_id(&read, &cache->id)) return false;
    struct cache_entry *e = cache_store_find(&cache->store, buf_slice(&cache->id));
    if (e && e->is_too_large && io_now_us(t->io) - e->asked_us < TOO_LARGE_US) return false;
    if (e == NULL && !is_worth_an_entry(cache, key)) return decline(c);
    if (e == NULL || !is_usable(e, c)) {
        if (e) cache_store_drop(&cache->store, e);
        return start_fill(c, &read, key);
    }
    note_saved_read(c, key, e->shard, argv[1]);
    if (e->fill) {
        cache_fill_join(e->fill, create_waiter(c, spec));
        t->stats.cache_joins++;
    } else {
        reply_from(c, spec, e);
    }
    return true;
}

/* --- lifecycle --- */

/* The copies of a pool can differ, and their reads must be free to compare them. A cached reply may
 * be older than one that its client has had, which read-policy fresh rules out. */
static bool is_wanted(const struct clients *clients) {
    const struct proxy_options *conf = clients->thread->conf;
    bool has_copies = clients->servers->map->is_pool && conf->pool_copies > 1;
    return conf->hot_key_cache && !has_copies && conf->read_policy != READ_FRESH && !clients->thread->closing;
}

void hot_cache_close(struct clients *clients) {
    clients->hot_cache_is_on = false;
    cache_store_reset(&clients->hot_cache->store);
    tracking_conns_release(&clients->hot_cache->conns);
}

static void switch_on(struct clients *clients) {
    clients->hot_cache_is_on = true;
    LIST_EACH(struct client, c, &clients->all, all) { /* their writes in flight were not observed */
        if (!(c->flags & CLIENT_CLOSED) && (c->first || c->transaction)) own_writes_add_any_key(writes_of(c));
    }
}

void hot_cache_set(struct clients *clients) {
    const struct proxy_options *conf = clients->thread->conf;
    cache_store_limit(&clients->hot_cache->store, conf->hot_key_cache_size / (unsigned)conf->threads);
    if (is_wanted(clients) == clients->hot_cache_is_on) return;
    if (clients->hot_cache_is_on)
        hot_cache_close(clients);
    else
        switch_on(clients);
}

void hot_cache_tend(struct clients *clients, int64_t now_us) {
    struct hot_cache *cache = clients->hot_cache;
    if (!clients->thread->conf->hot_key_cache || now_us - cache->period_us < PERIOD_US) return;
    cache->period_us = now_us;
    hot_cache_set(clients); /* a new map may be a pool */
    cache_store_end_period(&cache->store, (unsigned)clients->thread->conf->hot_key_min_reads);
    for (size_t i = 0; i < TOPOLOGY_SHARDS_MAX; i++)
        budget_end_period(&cache->budgets[i], BUDGET_OF_SHARD);
}

void hot_cache_count(const struct clients *clients, struct hot_cache_totals *sum) {
    const struct cache_store *store = &clients->hot_cache->store;
    sum->threads_on += clients->hot_cache_is_on;
    sum->keys += store->keys.count;
    sum->entries += store->entries.count;
    sum->bytes += store->bytes;
}

void hot_cache_create(struct clients *clients) {
    struct thread *t = clients->thread;
    struct hot_cache *cache = mem_zalloc(sizeof(*cache));
    cache->clients = clients;
    cache_store_init(&cache->store, (uint64_t)(uintptr_t)cache ^ (uint64_t)io_wall_us(t->io),
                     &t->stats.cache_evictions);
    key_refs_init(&cache->keys);
    cache->listener.changed = on_map_changed;
    servers_listen(clients->servers, &cache->listener);
    clients->hot_cache = cache;
    hot_cache_set(clients);
}

void hot_cache_destroy(struct clients *clients) {
    struct hot_cache *cache = clients->hot_cache;
    clients->hot_cache = NULL;
    list_remove(&cache->listener.link);
    cache_store_deinit(&cache->store);
    key_refs_deinit(&cache->keys);
    buf_deinit(&cache->id);
    mem_free_sized(cache, sizeof(*cache));
}
