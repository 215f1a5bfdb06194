/* BCAST mode: servers report every changed key that starts with a prefix. One connection cannot have two
 * overlapping prefixes, so they are spread over as many sets of tracking connections as needed, usually
 * one:
 *
 *      set 1: "user:" ─► clients 3, 8     "cart:" ─► client 8
 *      set 2: "user:7:" ─► client 5
 *
 * A prefix without clients stays registered until its set ends. A set that has PREFIXES_MAX takes no more. */
#include "common/base/mem.h"
#include "proxy/features/tracking/tracking_int.h"

#define PREFIXES_MAX 1000 /* per set of connections */

struct broadcast {
    struct link link; /* in tracking.broadcasts */
    struct tracking *tracking;
    struct tracking_conns *conns;
    struct map prefixes; /* prefix → struct prefix; no two overlap */
    size_t members, prefix_len_max;
    struct link due; /* prefixes that match keys of the current message */
};

struct prefix {
    struct broadcast *broadcast;
    struct tracker **trackers; /* owned; the trackers are borrowed */
    size_t count;
    struct link due;
    struct buf keys; /* slices, which point into the current message */
};

/* --- invalidations from servers --- */

static bool listens(const struct tracker *t, const struct broadcast *b) {
    size_t cursor = 0;
    struct slice name;
    void *p;
    while (map_next(&t->mode.prefixes, &cursor, &name, &p))
        if (((const struct prefix *)p)->broadcast == b) return true;
    return false;
}

static void invalidate_members(struct broadcast *b) {
    LIST_EACH(struct tracker, t, &b->tracking->trackers, all) {
        if (t->mode.broadcast && !t->conns && listens(t, b)) tracking_send(t, NULL, 0, false);
    }
}

static void match_key(struct broadcast *b, struct slice key) {
    for (size_t len = 0; len <= key.len && len <= b->prefix_len_max; len++) {
        struct prefix *p = map_get(&b->prefixes, (struct slice){key.ptr, len});
        if (p == NULL) continue;
        buf_append(&p->keys, &key, sizeof(key));
        if (!list_linked(&p->due)) list_append(&b->due, &p->due);
        return; /* prefixes of one set do not overlap, so no other can match */
    }
}

static void invalidated(struct tracking_conns *tc, struct slice names, bool all) {
    struct broadcast *b = tc->owner;
    const char *at = names.ptr, *end = names.ptr + names.len;
    struct resp_token token;
    if (all) {
        invalidate_members(b);
        return;
    }
    while (resp_token_next(&at, end, &token))
        match_key(b, token.text);
    LIST_DRAIN(struct prefix, p, &b->due, due) {
        for (size_t i = 0; i < p->count; i++)
            tracking_send(p->trackers[i], (void *)p->keys.ptr, p->keys.len / sizeof(struct slice), false);
        buf_clear(&p->keys);
    }
}

static void invalidations_lost(struct tracking_conns *tc, const struct upstream *u) {
    invalidate_members(tc->owner);
}

static void moved(struct tracking_conns *tc, const struct slot_set *slots) {
    invalidate_members(tc->owner);
}

static void settled(struct tracking_conns *tc) {
    trackers_settle(((const struct broadcast *)tc->owner)->tracking);
}

static const struct tracking_conns_ops ops = {invalidated, invalidations_lost, moved, settled};

/* --- joining and leaving prefixes --- */

static bool overlap(struct slice a, struct slice b) {
    size_t shared = a.len < b.len ? a.len : b.len;
    return shared == 0 || memcmp(a.ptr, b.ptr, shared) == 0;
}

static bool accepts_prefix(const struct broadcast *b, struct slice bytes) {
    size_t cursor = 0;
    struct slice known;
    void *ignored;
    if (b->prefixes.count >= PREFIXES_MAX) return false;
    while (map_next(&b->prefixes, &cursor, &known, &ignored))
        if (overlap(known, bytes)) return false;
    return true;
}

/* Returns the arguments BCAST PREFIX one PREFIX two …, with the new prefix last. The caller frees them. */
static struct slice *words_with(const struct broadcast *b, struct slice bytes, int *count) {
    struct slice *words = mem_alloc((2 * b->prefixes.count + 3) * sizeof(*words)), known;
    size_t cursor = 0;
    void *ignored;
    *count = 0;
    words[(*count)++] = SLICE("BCAST");
    while (map_next(&b->prefixes, &cursor, &known, &ignored)) {
        words[(*count)++] = SLICE("PREFIX");
        words[(*count)++] = known;
    }
    words[(*count)++] = SLICE("PREFIX");
    words[(*count)++] = bytes;
    return words;
}

static struct broadcast *broadcast_for(struct tracking *t, struct slice bytes) {
    LIST_EACH(struct broadcast, b, &t->broadcasts, link) {
        if (accepts_prefix(b, bytes)) return b;
    }
    struct broadcast *b = mem_zalloc(sizeof(*b));
    b->tracking = t;
    map_init(&b->prefixes, t->by_id.seed);
    list_init(&b->due);
    list_append(&t->broadcasts, &b->link);
    return b;
}

static struct prefix *prefix_for(struct tracking *t, struct slice bytes) {
    LIST_FOR(at, next, &t->broadcasts) {
        struct prefix *known = map_get(&LIST_OWNER(at, struct broadcast, link)->prefixes, bytes);
        if (known) return known;
    }
    struct broadcast *b = broadcast_for(t, bytes);
    struct prefix *p = mem_zalloc(sizeof(*p));
    int count;
    struct slice *words = words_with(b, bytes, &count);
    if (b->conns)
        tracking_conns_add_prefix(b->conns, bytes, words, count);
    else
        b->conns = tracking_conns_create(t->servers, &ops, b, false, words, count);
    mem_free(words);
    p->broadcast = b;
    list_init(&p->due);
    map_put(&b->prefixes, bytes, p);
    if (bytes.len > b->prefix_len_max) b->prefix_len_max = bytes.len;
    return p;
}

void prefixes_join(struct tracker *t, const struct slice *prefixes, int count) {
    struct tracking *all = t->client->clients->tracking;
    for (int i = 0; i < count; i++) {
        if (map_get(&t->mode.prefixes, prefixes[i])) continue;
        if (t->conns) { /* NOLOOP: its own connections have the prefixes already */
            map_put(&t->mode.prefixes, prefixes[i], t);
            continue;
        }
        struct prefix *p = prefix_for(all, prefixes[i]);
        p->trackers = mem_realloc(p->trackers, (p->count + 1) * sizeof(struct tracker *));
        p->trackers[p->count++] = t;
        p->broadcast->members++;
        map_put(&t->mode.prefixes, prefixes[i], p);
    }
}

static void broadcast_end(struct broadcast *b) {
    size_t cursor = 0;
    struct slice name;
    void *value;
    while (map_next(&b->prefixes, &cursor, &name, &value)) {
        struct prefix *p = value;
        mem_free(p->trackers);
        buf_deinit(&p->keys);
        mem_free_sized(p, sizeof(*p));
    }
    map_deinit(&b->prefixes);
    list_remove(&b->link);
    tracking_conns_release(&b->conns);
    mem_free_sized(b, sizeof(*b));
}

void prefixes_leave(struct tracker *t) {
    struct tracking *all = t->client->clients->tracking;
    size_t cursor = 0;
    struct slice name;
    void *value;
    while (map_next(&t->mode.prefixes, &cursor, &name, &value)) {
        struct prefix *p = value;
        if (p == (void *)t) continue; /* NOLOOP: there is no shared struct prefix */
        size_t i = 0;
        while (i < p->count && p->trackers[i] != t)
            i++;
        must(i < p->count && p->broadcast->members > 0);
        p->trackers[i] = p->trackers[--p->count];
        if (--p->broadcast->members == 0) broadcast_end(p->broadcast);
    }
    map_deinit(&t->mode.prefixes);
    map_init(&t->mode.prefixes, all->by_id.seed);
}

bool prefixes_are_ready(const struct tracker *t, const char **refusal) {
    size_t cursor = 0;
    struct slice name;
    void *value;
    bool ready = true;
    while (map_next(&t->mode.prefixes, &cursor, &name, &value)) {
        struct tracking_conns *tc = ((const struct prefix *)value)->broadcast->conns;
        ready &= tracking_conns_is_ready(tc);
        if (tc->refusal[0]) *refusal = tc->refusal;
    }
    return ready;
}

unsigned prefixes_ping(const struct tracker *t, void (*done)(struct request *r), void *owner) {
    unsigned count = 0;
    LIST_EACH(const struct broadcast, b, &t->client->clients->tracking->broadcasts, link) {
        if (listens(t, b)) count += tracking_conns_ping(b->conns, t->written_shards, done, owner);
    }
    return count;
}

bool prefixes_follow_moves(const struct tracking *t) {
    LIST_EACH(const struct broadcast, b, &t->broadcasts, link) {
        if (!tracking_conns_follow_moves(b->conns)) return false;
    }
    return true;
}

size_t prefixes_count(const struct tracking *t) {
    size_t count = 0;
    LIST_EACH(const struct broadcast, b, &t->broadcasts, link) {
        size_t cursor = 0;
        struct slice name;
        void *p;
        while (map_next(&b->prefixes, &cursor, &name, &p))
            count += ((const struct prefix *)p)->count > 0;
    }
    return count;
}
