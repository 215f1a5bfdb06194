/* Each entry has a ring of its own, because a router's ring goes with its map. Every thread reports the same
 * change, so a ring that is listed already only gets a later end. */
#include "proxy/servers/earlier_rings.h"
#include "common/base/mem.h"
#include "proxy/servers/upstream.h"

struct earlier_ring {
    struct earlier_ring *next;
    uint64_t ended_at;
    struct ring ring;
    uint64_t servers[]; /* by node */
};

static uint64_t server_of(const struct router *r, unsigned node) {
    const char *name = r->map->shards[node].name;
    return name ? upstream_hash(slice_of(name)) : 0;
}

static bool place_keys_alike(const struct ring_shape *a, const struct ring_shape *b) {
    return a->hash == b->hash && a->opens == b->opens && a->closes == b->closes;
}

static bool find_gains_at(const struct router *old, const struct router *now, uint32_t place, bool *gains) {
    uint16_t before[RING_COPIES_MAX], after[RING_COPIES_MAX];
    bool is_comparable = place_keys_alike(&old->ring.shape, &now->ring.shape), found = false;
    unsigned before_count = is_comparable ? ring_homes(&old->ring, place, before) : 0;
    for (unsigned i = 0, count = ring_homes(&now->ring, place, after); i < count; i++) {
        bool was_home = false;
        for (unsigned k = 0; k < before_count; k++)
            was_home |= server_of(old, before[k]) == server_of(now, after[i]);
        if (!was_home) found = gains[after[i]] = true;
    }
    return found;
}

/* Homes change only at the points of either ring. */
bool earlier_rings_find_gains(const struct router *old, const struct router *now,
                              bool gains[RING_NODES_MAX]) {
    bool found = false;
    for (unsigned i = 0; i < old->ring.point_count; i++)
        found |= find_gains_at(old, now, old->ring.points[i].at, gains);
    for (unsigned i = 0; i < now->ring.point_count; i++)
        found |= find_gains_at(old, now, now->ring.points[i].at, gains);
    return found;
}

static bool is_ring_of(const struct earlier_ring *e, const struct router *r) {
    const struct ring *a = &e->ring, *b = &r->ring;
    if (!place_keys_alike(&a->shape, &b->shape) || a->shape.copies != b->shape.copies ||
        a->point_count != b->point_count)
        return false;
    for (unsigned i = 0; i < a->point_count; i++)
        if (a->points[i].at != b->points[i].at ||
            e->servers[a->points[i].node] != server_of(r, b->points[i].node))
            return false;
    return true;
}

void earlier_rings_add(struct earlier_ring **list, const struct router *old, uint64_t ended_at) {
    struct earlier_ring *e = *list;
    while (e && !is_ring_of(e, old))
        e = e->next;
    if (e == NULL) {
        struct ring_node nodes[RING_NODES_MAX];
        unsigned count = old->map->shard_count;
        e = mem_zalloc(sizeof(*e) + count * sizeof(*e->servers));
        for (unsigned i = 0; i < count; i++) {
            nodes[i] = (struct ring_node){old->map->shards[i].name, old->map->shards[i].primary.weight};
            e->servers[i] = server_of(old, i);
        }
        ring_init(&e->ring, &old->ring.shape, nodes, count);
        e->next = *list;
        *list = e;
    }
    e->ended_at = ended_at;
}

uint64_t earlier_rings_joined_at(const struct earlier_ring *list, uint64_t server, struct slice key,
                                 uint64_t since) {
    uint64_t joined_at = 0;
    for (const struct earlier_ring *e = list; e; e = e->next) {
        uint16_t nodes[RING_COPIES_MAX];
        bool was_home = false;
        if (e->ended_at < since || e->ended_at < joined_at) continue;
        unsigned count = ring_homes(&e->ring, ring_place(&e->ring.shape, key), nodes);
        for (unsigned i = 0; i < count; i++)
            was_home |= e->servers[nodes[i]] == server;
        if (!was_home) joined_at = e->ended_at;
    }
    return joined_at;
}

void earlier_rings_clear(struct earlier_ring **list) {
    for (struct earlier_ring *e; (e = *list) != NULL;) {
        *list = e->next;
        ring_deinit(&e->ring);
        mem_free(e);
    }
}
