/* Keeps the table from keys to the clients that read them, and each client's tracking state (see
 * tracking.h). The table is partitioned by slot, so that a moved slot needs a scan of only one small part. */
#include "proxy/features/tracking/tracking.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/commands/keys.h"
#include "common/slots/slots.h"
#include "proxy/clients/deferred.h"
#include "proxy/features/tracking/tracking_int.h"
#include <stdio.h>

#define ITEMS_MAX   1000000             /* limit on (key, reader) pairs per thread */
#define BYTES_MAX   (128 * 1024 * 1024) /* limit on the bytes of their key names */
#define FREED_MAX   1000  /* entries of a cleared table that are freed or invalidated per turn */
#define STARTS_MAX  8     /* NOLOOP clients that open their connections per turn */
#define SCANNED_MAX 50000 /* keys that are searched for those of a lost pin */
#define NAMED_MAX   4096  /* lost slots invalidate this many keys at once; beyond that, all keys in turns */

static struct tracker *tracker_by(const struct tracking *t, uint64_t id) {
    return map_get(&t->by_id, number_key(&id));
}

/* --- the table of readers --- */

static bool still_tracks(void *owner, uint64_t id) {
    return tracker_by(owner, id) != NULL;
}

static void invalidate_readers(void *tracking, struct slice key, const struct readers *r) {
    for (uint32_t i = 0; i < r->count; i++) {
        struct tracker *to = tracker_by(tracking, r->ids[i]);
        if (to && !to->mode.broadcast) tracking_send(to, &key, 1, false);
    }
}

static void invalidate(struct tracking *t, struct slice key) {
    struct readers *r = readers_take(part_of(t, key), key);
    if (r == NULL) return;
    invalidate_readers(t, key, r);
    readers_free(r);
}

/* Evicts keys while the table is over a limit. Their readers get an invalidation. */
static void keep_limit(struct tracking *t) {
    while (t->readers.items > ITEMS_MAX || t->readers.bytes > BYTES_MAX) {
        struct readers_table *part = &t->keys[t->hand++ % TRACKING_PARTS];
        if (part->keys.count == 0) continue;
        struct buf key = {0};
        buf_append_slice(&key, readers_random_key(part));
        invalidate(t, buf_slice(&key));
        buf_deinit(&key);
    }
}

static void remember(struct tracking *t, struct slice key, uint64_t id) {
    readers_add(part_of(t, key), key, id);
    keep_limit(t);
}

static void clear_table(struct tracking *t, bool notifies) {
    for (unsigned i = 0; i < TRACKING_PARTS; i++)
        readers_clear(&t->keys[i], notifies);
}

/* Invalidates each key by its name. Redis says "all keys" only after a flush, and libraries rely on that. */
static void forget_all(struct tracking *t) {
    clear_table(t, true);
    readers_collect(&t->readers, NAMED_MAX);
}

static void follow_flush(struct tracking *t) {
    clear_table(t, false);
    LIST_EACH(struct tracker, tracker, &t->trackers, all) {
        if (!tracker->mode.broadcast && !tracker->conns) tracking_send_all(tracker);
    }
}

/* --- invalidating whole slots --- */

struct loss {
    struct tracking *tracking;
    const struct slot_set *slots;
    size_t left; /* how many more invalidations may name a key */
};

/* Returns false when too many keys are affected for one turn. */
static bool invalidate_if_lost(void *arg, struct slice key, const struct readers *r) {
    struct loss *loss = arg;
    if (!pins_may_be_in(&loss->tracking->servers->map->pins, key, loss->slots)) return true;
    if (loss->left < r->count) return false;
    loss->left -= r->count;
    invalidate(loss->tracking, key);
    return true;
}

static void forget_slots(struct tracking *t, const struct slot_set *set) {
    const struct pins *pins = &t->servers->map->pins;
    struct loss loss = {t, set, NAMED_MAX};
    uint64_t parts = 0; /* bit i: part i holds some of the slots */
    for (unsigned i = 0; i < pins->count; i++)
        if (slot_set_has(set, pins->all[i].slot)) parts = UINT64_MAX; /* pinned keys are in any part */
    if (parts && t->readers.keys > SCANNED_MAX) {
        forget_all(t);
        return;
    }
    for (unsigned i = 0; i < SLOTS_COUNT / 64; i++)
        parts |= set->bits[i];
    for (unsigned i = 0; i < TRACKING_PARTS; i++) {
        if (!(parts >> i & 1) || readers_each(&t->keys[i], invalidate_if_lost, &loss)) continue;
        forget_all(t);
        return;
    }
}

/* --- callbacks of the tracking connections --- */

static void invalidated(struct tracking_conns *tc, struct slice names, bool all) {
    struct tracking *t = tc->owner;
    const char *at = names.ptr, *end = names.ptr + names.len;
    struct resp_token token;
    if (all) follow_flush(t);
    while (resp_token_next(&at, end, &token))
        invalidate(t, token.text);
}

/* Keys read from `u` lie in the slots that the map gives it, unless a request was redirected. If that is
 * not certain, all keys are invalidated. */
static void invalidations_lost(struct tracking_conns *tc, const struct upstream *u) {
    struct tracking *t = tc->owner;
    const struct topology *map = t->servers->map;
    uint16_t shard = u ? topology_shard_at(map, u->at) : TOPOLOGY_NONE;
    struct slot_set set = {.bits = {0}};
    if (shard == TOPOLOGY_NONE || tc->redirected || map->is_pool) {
        tc->redirected = false;
        forget_all(t);
        return;
    }
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (map->owner[slot] == shard) slot_set_add(&set, slot);
    forget_slots(t, &set);
}

static void moved(struct tracking_conns *tc, const struct slot_set *slots) {
    forget_slots(tc->owner, slots);
}

static void settled(struct tracking_conns *tc) {
    trackers_settle(tc->owner);
}

static const struct tracking_conns_ops reads_ops = {invalidated, invalidations_lost, moved, settled};

/* A NOLOOP client has its connections to itself, so every invalidation goes to it without a lookup. */
static void own_invalidated(struct tracking_conns *tc, struct slice names, bool all) {
    struct tracker *to = tc->owner;
    const char *at = names.ptr, *end = names.ptr + names.len;
    struct resp_token token;
    size_t count = 0;
    size_t most = (size_t)(end - at) / 3 + 1; /* bounded by the bytes, not by the server's count */
    struct slice *keys = all ? NULL : mem_alloc(most * sizeof(*keys));
    while (keys && resp_token_next(&at, end, &token))
        keys[count++] = token.text;
    tracking_send(to, keys, count, false);
    mem_free(keys);
}

static void own_invalidations_lost(struct tracking_conns *tc, const struct upstream *u) {
    struct tracker *to = tc->owner;
    if (to->mode.broadcast)
        tracking_send(to, NULL, 0, false); /* it may have cached reads made on other connections */
    else
        tracking_send_all(to);
}

static void own_moved(struct tracking_conns *tc, const struct slot_set *slots) {
    own_invalidations_lost(tc, NULL);
}

static void settle(struct tracker *t);

static void own_settled(struct tracking_conns *tc) {
    struct tracker *t = tc->owner;
    if (t->whole && !t->finds_target && !list_linked(&t->waits)) settle(t);
}

static const struct tracking_conns_ops own_ops = {own_invalidated, own_invalidations_lost, own_moved,
                                                  own_settled};

static struct tracking_conns *own_conns(struct tracker *t) {
    const struct tracking_request *w = &t->pending;
    struct slice *words = mem_alloc((2 * (size_t)w->prefix_count + 2) * sizeof(*words));
    int count = 0;
    bool all = false;
    words[count++] = SLICE("NOLOOP");
    if (w->broadcast) words[count++] = SLICE("BCAST");
    for (int i = 0; i < w->prefix_count; i++)
        all |= t->prefixes[i].len == 0;
    for (int i = 0; i < w->prefix_count && !all; i++) {
        words[count++] = SLICE("PREFIX");
        words[count++] = t->prefixes[i];
    }
    struct tracking_conns *tc = tracking_conns_create(t->client->servers, &own_ops, t, true, words, count);
    tc->everywhere = w->broadcast;
    tc->db = t->client->db;
    tc->proto = t->client->out.writer.proto;
    mem_free(words);
    return tc;
}

/* --- trackers --- */

static struct tracker *tracker_new(struct client *c) {
    struct tracking *t = c->clients->tracking;
    struct tracker *tracker = mem_zalloc(sizeof(*tracker));
    tracker->client = c;
    list_init(&tracker->waits);
    map_init(&tracker->mode.prefixes, t->by_id.seed);
    list_append(&t->trackers, &tracker->all);
    map_put(&t->by_id, number_key(&c->id), tracker);
    t->count++;
    if (t->first_id == 0) t->first_id = c->id;
    c->tracker = tracker;
    return tracker;
}

static void pending_free(struct tracker *t) {
    mem_free(t->prefixes);
    t->prefixes = NULL;
    t->whole = NULL;
    list_remove(&t->waits);
}

void tracking_drop(struct client *c) {
    struct tracker *tracker = c->tracker;
    struct tracking *t = c->clients->tracking;
    if (tracker == NULL) return;
    if (tracker->whole) tracker->whole->flags &= (uint16_t)~REQUEST_PARTS;
    writes_forget(tracker);
    prefixes_leave(tracker);
    map_deinit(&tracker->mode.prefixes);
    pending_free(tracker);
    tracking_conns_release(&tracker->conns);
    map_remove(&t->by_id, number_key(&c->id));
    list_remove(&tracker->all);
    mem_free_sized(tracker, sizeof(*tracker));
    c->tracker = NULL;
    c->conns_id = client_untracked_conns(c);
    must(t->count > 0);
    if (--t->count) return;
    tracking_conns_release(&t->reads);
    clear_table(t, false);
}

void tracking_leave(struct client *c) {
    if (unlikely(c->flags & CLIENT_TARGET)) map_remove(&c->clients->tracking->targets, number_key(&c->id));
    tracking_drop(c);
}

static void answer(struct tracker *t, const char *error) {
    struct client *c = t->client;
    struct request *whole = t->whole;
    struct resp_writer *reply = deferred_begin(c->thread, whole);
    if (error)
        resp_error(reply, error);
    else
        resp_ok(reply);
    deferred_end(c->thread, whole);
    pending_free(t);
    if (error == NULL) t->is_on = true;
    if (!t->is_on) tracking_drop(c);
    deferred_finish(c->thread, whole);
}

/* Answers CLIENT TRACKING ON once all reachable servers track for the client, or one has refused. */
static void settle(struct tracker *t) {
    const char *refusal = NULL;
    struct tracking_conns *tc = t->conns ? t->conns : t->client->clients->tracking->reads;
    bool ready;
    if (t->mode.broadcast && !t->conns) {
        ready = prefixes_are_ready(t, &refusal);
    } else {
        ready = tracking_conns_is_ready(tc);
        if (tc->refusal[0]) refusal = tc->refusal;
    }
    if (refusal) {
        char text[TOPOLOGY_TEXT_MAX + 256];
        snprintf(text, sizeof(text), "ERR CLIENT TRACKING is not possible here: %s", refusal);
        t->is_on = false;
        answer(t, text);
    } else if (ready) {
        answer(t, NULL);
    }
}

void trackers_settle(struct tracking *t) {
    LIST_EACH(struct tracker, tracker, &t->settling, waits) {
        settle(tracker);
    }
}

/* Moves the client to the connections that its new mode needs. Servers forget what it read on the old
 * ones, so its cache is invalidated. */
static void change_conns(struct tracker *t) {
    struct client *c = t->client;
    struct tracking *all = c->clients->tracking;
    bool alone = t->pending.no_loop;
    if (t->is_on && (alone || t->conns)) tracking_send_all(t);
    tracking_conns_release(&t->conns);
    if (alone) {
        t->conns = own_conns(t);
        c->conns_id = t->conns->number;
    } else if (t->pending.broadcast) {
        c->conns_id = client_untracked_conns(c);
    } else {
        if (all->reads == NULL)
            all->reads = tracking_conns_create(all->servers, &reads_ops, all, true, NULL, 0);
        c->conns_id = all->reads->number;
    }
}

static void start(struct tracker *t) {
    list_remove(&t->waits);
    if (t->conns || t->pending.no_loop) prefixes_leave(t); /* t->prefixes lists them all again */
    change_conns(t);
    tracking_mode_set(&t->mode, &t->pending);
    prefixes_join(t, t->prefixes, t->pending.prefix_count);
    if (t->conns == NULL) list_append(&t->client->clients->tracking->settling, &t->waits);
    settle(t);
}

static void on_target_found(struct tracker *t, bool is_there) {
    t->finds_target = false;
    if (!is_there)
        answer(t, "ERR The client ID you want redirect to does not exist");
    else if (t->pending.no_loop)
        list_append(&t->client->clients->tracking->starting, &t->waits);
    else
        start(t);
}

/* Copies the requested prefixes. The client's existing ones are added if it moves to other connections. */
static void take_prefixes(struct tracker *t, const struct tracking_request *pending) {
    size_t cursor = 0, known = t->mode.prefixes.count;
    struct slice *all = mem_alloc(((size_t)pending->prefix_count + known + 1) * sizeof(*all));
    void *ignored;
    int count = 0;
    for (; count < pending->prefix_count; count++)
        all[count] = *pending->prefixes[count];
    if (pending->broadcast && count == 0) all[count++] = SLICE("");
    while ((t->conns || pending->no_loop) && map_next(&t->mode.prefixes, &cursor, &all[count], &ignored))
        count++;
    t->prefixes = slices_copy(all, count);
    t->pending.prefix_count = count;
    mem_free(all);
}

void tracking_begin(struct client *c, const struct command_spec *spec,
                    const struct tracking_request *pending) {
    struct tracker *t = c->tracker ? c->tracker : tracker_new(c);
    must(t->whole == NULL); /* tracking_waits holds a second CLIENT TRACKING back */
    t->pending = *pending;
    t->pending.prefixes = NULL;
    take_prefixes(t, pending);
    t->whole = deferred_create(c, spec);
    t->finds_target = true;
    if (pending->redirect)
        tracking_find_target(t, on_target_found);
    else
        on_target_found(t, true);
}

struct tracking_mode *tracking_mode_of(const struct client *c) {
    return c->tracker && c->tracker->is_on ? &c->tracker->mode : NULL;
}

/* --- commands of tracking clients --- */

/* With OPTIN and OPTOUT, reads that need no tracking use the common connections. A client switches
 * connections only when it has nothing in flight, to keep its commands in order: a tracked command waits
 * for that, an untracked one just stays on the tracking connections. */
bool tracking_waits(struct client *c) {
    const struct tracker *t = c->tracker;
    if (t->whole) return true;
    if (t->conns || !(t->mode.opt_in || t->mode.opt_out)) return false;
    uint64_t wanted = tracking_mode_counts(&t->mode) ? c->clients->tracking->reads->number : 0;
    if (c->conns_id == wanted) return false;
    if (c->first) return wanted != 0;
    c->conns_id = wanted;
    return false;
}

void tracking_prepare_reads(struct client *c) {
    struct tracker *t = c->tracker;
    t->mode.caching = t->mode.opt_in;
    if (t->is_on && !t->conns && !t->mode.broadcast) c->conns_id = c->clients->tracking->reads->number;
}

/* Servers do not track reads on private connections (WATCH, XREAD BLOCK), so those keys are invalidated
 * right behind the reply. */
void tracking_read(const struct client *c, const struct command_spec *spec, const struct slice *argv,
                   int argc) {
    struct tracker *tracker = c->tracker;
    struct tracking *t = c->clients->tracking;
    bool alone = c->own != NULL || c->waiter != NULL;
    writes_note(tracker, spec, argv, argc);
    if (!tracking_is_read(spec)) return;
    tracker->cache_is_empty = false;
    if (tracker->mode.broadcast || !tracking_mode_counts(&tracker->mode)) return;
    if (tracker->conns && !alone) return;
    struct key_refs keys;
    key_refs_init(&keys);
    if (command_keys(spec, argv, argc, &keys) == KEYS_OK)
        for (int i = 0; i < keys.count; i++) {
            struct slice key = argv[keys.refs[i].pos];
            if (alone)
                tracking_send(tracker, &key, 1, true);
            else
                remember(t, key, c->id);
        }
    key_refs_deinit(&keys);
}

void tracking_ran(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc) {
    if (!c->tracker->is_on) return;
    tracking_read(c, spec, argv, argc);
    if (spec->parent != CMD_CLIENT && spec->id != CMD_MULTI) c->tracker->mode.caching = false;
}

void tracking_end_caching(struct client *c) {
    c->tracker->mode.caching = false;
}

/* --- the end of a turn --- */

bool tracking_has_work(const struct tracking *t) {
    return t->readers.garbage != NULL || !list_empty(&t->late_barriers) || !list_empty(&t->starting) ||
           t->has_sent;
}

void tracking_turn_end(struct tracking *t) {
    t->has_sent = !list_empty(&t->starting);
    if (unlikely(t->readers.garbage != NULL || !list_empty(&t->late_barriers))) {
        readers_collect(&t->readers, FREED_MAX);
        writes_resume(t);
        t->has_sent = true;
    }
    for (int i = 0; i < STARTS_MAX && !list_empty(&t->starting); i++)
        start(LIST_OWNER(t->starting.next, struct tracker, waits));
    redirected_send(t);
}

/* --- map changes --- */

static bool is_same(const struct topology *old, const struct topology *now, uint16_t was, uint16_t is) {
    if (was == TOPOLOGY_NONE || is == TOPOLOGY_NONE) return was == is;
    return was == is && strcmp(old->shards[was].primary.at, now->shards[is].primary.at) == 0;
}

static void map_changed(struct map_listener *l, const struct topology *old, const struct topology *now) {
    struct tracking *t = LIST_OWNER(l, struct tracking, listener);
    struct slot_set set = {.bits = {0}};
    uint16_t was = TOPOLOGY_NONE, is = TOPOLOGY_NONE;
    bool same = true, pools = now->is_pool || old->is_pool, differ = pools;
    if (t->count == 0) return;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        if (old->owner[slot] != was || now->owner[slot] != is)
            same = is_same(old, now, was = old->owner[slot], is = now->owner[slot]);
        if (!same) slot_set_add(&set, slot);
        differ |= !same;
    }
    if (!differ) return;
    if (pools)
        forget_all(t);
    else
        forget_slots(t, &set);
    bool prefixes_follow = prefixes_follow_moves(t);
    LIST_EACH(struct tracker, tracker, &t->trackers, all) { /* clients whose keys are not in the table */
        if (tracker->conns ? tracking_conns_follow_moves(tracker->conns) : prefixes_follow) continue;
        if (tracker->mode.broadcast)
            tracking_send(tracker, NULL, 0, false);
        else if (tracker->conns)
            tracking_send_all(tracker);
    }
}

/* --- lifecycle --- */

struct tracking *tracking_create(struct clients *clients) {
    struct tracking *t = mem_zalloc(sizeof(*t));
    uint64_t seed = (uint64_t)(uintptr_t)t ^ (uint64_t)io_wall_us(clients->thread->io);
    t->clients = clients;
    t->thread = clients->thread;
    t->servers = clients->servers;
    t->readers = (struct readers_pool){.tracks = still_tracks, .notify = invalidate_readers, .owner = t};
    t->listener.changed = map_changed;
    servers_listen(t->servers, &t->listener);
    for (unsigned i = 0; i < TRACKING_PARTS; i++)
        readers_init(&t->keys[i], &t->readers, seed);
    map_init(&t->by_id, seed);
    map_init(&t->targets, seed);
    list_init(&t->trackers);
    list_init(&t->broadcasts);
    list_init(&t->starting);
    list_init(&t->settling);
    list_init(&t->redirected);
    list_init(&t->late_barriers);
    list_init(&t->senders);
    map_init(&t->senders_by_key, seed);
    return t;
}

void tracking_destroy(struct tracking **tracking) {
    struct tracking *t = *tracking;
    must(t->count == 0);
    redirected_free(t);
    heartbeats_deinit(t);
    clear_table(t, false);
    readers_collect(&t->readers, SIZE_MAX);
    writes_resume(t);
    map_deinit(&t->by_id);
    map_deinit(&t->targets);
    list_remove(&t->listener.link);
    mem_free_sized(t, sizeof(*t));
    *tracking = NULL;
}

/* --- CLIENT LIST and INFO --- */

void tracking_describe(const struct client *c, struct buf *out) {
    const struct tracking_mode *m = tracking_mode_of(c);
    if (m == NULL) return;
    buf_append_char(out, 't');
    if (m->broken) buf_append_char(out, 'R');
    if (m->broadcast) buf_append_char(out, 'B');
}

int64_t tracking_redirect(const struct client *c) {
    const struct tracking_mode *m = tracking_mode_of(c);
    return m ? (int64_t)m->redirect : -1;
}

void tracking_count(const struct tracking *t, struct tracking_totals *sum) {
    sum->clients += t->count;
    sum->keys += t->readers.keys;
    sum->items += t->readers.items;
    sum->prefixes += prefixes_count(t);
}
