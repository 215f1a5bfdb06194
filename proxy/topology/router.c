/* Slots: a command's keys may have any slots of one shard. Those may part at any moment, which the server
 * notices. Commands that can be split are split by slot, so that a part never has two owners.
 *
 * A pool: the ring says who holds a key. Its servers know nothing of that, so keys with the same holders, in
 * the same order, may stand in one command. */
#include "proxy/topology/router.h"

static uint32_t slot_place(const struct router *r, struct slice key) {
    return slots_of_key(key);
}

static uint32_t slot_group(const struct router *r, uint32_t place) {
    return place;
}

static unsigned slot_owners(const struct router *r, uint32_t place, uint16_t shards[ROUTER_COPIES_MAX]) {
    shards[0] = r->map->owner[place];
    return shards[0] != TOPOLOGY_NONE;
}

static const struct router_kind by_slot = {
    slot_place, slot_group, slot_owners,
    "CROSSSLOT Keys in request are on different shards. Give them a common {tag}, or keep them together with "
    "'torc-ctl pin'"};

/* --- pools --- */

static uint32_t pool_place(const struct router *r, struct slice key) {
    return ring_place(&r->ring.shape, key);
}

bool router_has_home(const struct router *r, uint32_t place) {
    uint16_t shards[ROUTER_COPIES_MAX];
    if (r->ring.live_count == r->ring.point_count) return true;
    for (unsigned i = 0, count = ring_homes(&r->ring, place, shards); i < count; i++)
        if (!ring_is_out(&r->ring, shards[i])) return true;
    return false;
}

/* No other server takes the place of an ejected home while one remains: it would lack the keys' values. */
static unsigned pool_owners(const struct router *r, uint32_t place, uint16_t shards[ROUTER_COPIES_MAX]) {
    unsigned kept = 0;
    if (r->copies == 1) return ring_owners(&r->ring, place, shards);
    for (unsigned i = 0, count = ring_homes(&r->ring, place, shards); i < count; i++)
        if (!ring_is_out(&r->ring, shards[i])) shards[kept++] = shards[i];
    return kept ? kept : ring_owners(&r->ring, place, shards);
}

/* With copies, keys of one group have the same homes, or else the same stand-ins. */
static uint32_t pool_group(const struct router *r, uint32_t place) {
    _Static_assert(TOPOLOGY_SHARDS_MAX <= 1 << 10 && ROUTER_COPIES_MAX <= 3, "three fit");
    uint16_t shards[ROUTER_COPIES_MAX];
    uint32_t group = 0;
    bool by_homes = r->copies > 1 && router_has_home(r, place);
    unsigned count = by_homes ? ring_homes(&r->ring, place, shards) : ring_owners(&r->ring, place, shards);
    for (unsigned i = 0; i < count; i++)
        group = group << 10 | shards[i];
    return group | (uint32_t)by_homes << 30;
}

static const struct router_kind by_ring = {
    pool_place, pool_group, pool_owners,
    "CROSSSLOT Keys in request don't lie on the same server of the pool; keys with the same {tag} do"};

static void make_ring(struct router *r, const struct ring_shape *shape) {
    struct ring_node nodes[RING_NODES_MAX];
    for (unsigned i = 0; i < r->map->shard_count; i++) /* a gap has no name */
        nodes[i] = (struct ring_node){r->map->shards[i].name, r->map->shards[i].primary.weight};
    ring_init(&r->ring, shape, nodes, r->map->shard_count);
}

/* A MOVED tells of one slot, but others may have moved with it. Its server is in cluster mode, so it checks
 * the request itself. A deployment needs no such guess, since its requests may cross shards. */
bool router_together(const struct router *r, uint32_t place, uint32_t other) {
    if (r->is_pool) return pool_group(r, place) == pool_group(r, other);
    const struct topology *map = r->map;
    router_note_use(r, place, other);
    if (map->owner[place] == map->owner[other]) return true;
    return !topology_is_deployment(map) &&
           (slot_set_has(&map->redirected, place) || slot_set_has(&map->redirected, other));
}

/* --- life --- */

void router_init(struct router *r, const struct topology *map, const struct ring_shape *shape) {
    *r = (struct router){
        .kind = map->is_pool ? &by_ring : &by_slot, .map = map, .copies = 1, .is_pool = map->is_pool};
    if (!map->is_pool) return;
    make_ring(r, shape);
    unsigned servers = topology_shards(map);
    r->copies = shape->copies < servers ? shape->copies : servers;
}

void router_set_out(struct router *r, uint16_t shard, bool out) {
    if (r->map->is_pool) ring_set_out(&r->ring, shard, out);
}

void router_deinit(struct router *r) {
    ring_deinit(&r->ring);
    *r = (struct router){0};
}

bool router_may_part(const struct router *r, uint32_t place) {
    const struct pins *pins = &r->map->pins;
    for (unsigned i = 0; i < pins->count && r->map->can_migrate; i++)
        if (pins->all[i].slot == place) return true;
    return false;
}
