/* Which servers a key belongs to: the one question that slots and hashing pools answer differently.
 *
 *      key ─► place ─┬─► group: keys of one group always have the same owners
 *                    └─► owners: the shards that hold it, in the order in which they are asked
 *
 * A place is a number that depends on the key and the pins alone: its slot, or where it lies on the ring. So
 * it may be kept while the map changes; a group may not. If the pins change, the servers redirect. */
#ifndef TORC_PROXY_ROUTER_H
#define TORC_PROXY_ROUTER_H

#include "commands/command_ids.h"
#include "common/base/panic.h"
#include "common/commands/command.h"
#include "proxy/hashing/ring.h"
#include "proxy/topology/topology.h"

#define ROUTER_COPIES_MAX RING_COPIES_MAX

enum {
    PLACE_NONE = -1,
    PLACE_CROSS = -2
}; /* where a place may be missing (int64_t): no keys, several shards */

/* The places of a request's keys. */
struct places {
    int64_t first; /* that of the first key, PLACE_NONE or PLACE_CROSS */
    bool spans;    /* there are several slots, so their order against other requests needs care */
};

struct router;

struct router_kind {
    uint32_t (*place)(const struct router *r, struct slice key);
    uint32_t (*group)(const struct router *r, uint32_t place);
    unsigned (*owners)(const struct router *r, uint32_t place, uint16_t shards[ROUTER_COPIES_MAX]);
    const char *apart; /* the error for keys that are not together */
};

struct router {
    const struct router_kind *kind;
    const struct topology *map;     /* borrowed */
    unsigned copies;                /* servers that hold a key */
    bool is_pool;                   /* the map's; slots, the usual case, are answered without a call */
    struct ring ring;               /* of a pool */
    struct slot_set *used_together; /* borrowed; required if the map has sets of slots */
};

/* `shape` is that of a pool's ring. */
void router_init(struct router *r, const struct topology *map, const struct ring_shape *shape);
void router_deinit(struct router *r);
/* A pool's server gets no keys, or gets some again. */
void router_set_out(struct router *r, uint16_t shard, bool out);
/* In a pool: whether one of the place's own servers, its homes, is not ejected. */
bool router_has_home(const struct router *r, uint32_t place);

/* The place of a channel, or of a key that is not pinned. */
static inline uint32_t router_place(const struct router *r, struct slice key) {
    return likely(!r->is_pool) ? slots_of_key(key) : r->kind->place(r, key);
}
static inline uint32_t router_key_place(const struct router *r, int db, struct slice key) {
    return likely(!r->is_pool) ? pins_slot(&r->map->pins, db, key) : r->kind->place(r, key);
}
/* The place of one key or channel of a command. Channels are never pinned. */
static inline uint32_t router_command_place(const struct router *r, int db, const struct command_spec *spec,
                                            struct slice key) {
    bool may_be_pinned =
        unlikely(r->map->pins.count) && spec->route_kind != ROUTE_KIND_CHANNEL && spec->id != CMD_SPUBLISH;
    return may_be_pinned ? router_key_place(r, db, key) : router_place(r, key);
}
static inline uint32_t router_group(const struct router *r, uint32_t place) {
    return r->kind->group(r, place);
}
/* A request has keys of both slots. If they are in one set (colocation.h), that keeps them there. */
static inline void router_note_use(const struct router *r, uint32_t slot, uint32_t other) {
    if (!topology_in_one_set(r->map, slot, other)) return;
    slot_set_add(r->used_together, slot);
    slot_set_add(r->used_together, other);
}
/* Whether a request with keys of both places may be sent to the owner of the first. Notes the use. */
bool router_together(const struct router *r, uint32_t place, uint32_t other);
/* Whether keys of this place may be in several slots when the request arrives, because their pin is removed.
 */
bool router_may_part(const struct router *r, uint32_t place);
static inline void router_add_place(const struct router *r, struct places *p, uint32_t place) {
    if (p->first == place && unlikely(r->map->pins.count)) p->spans |= router_may_part(r, place);
    if (p->first == PLACE_NONE) p->first = place;
    if (p->first == place || p->first == PLACE_CROSS) return;
    p->spans = !r->is_pool;
    if (!router_together(r, (uint32_t)p->first, place)) p->first = PLACE_CROSS;
}
/* The first of the shards that hold the place; TOPOLOGY_NONE: nobody does. */
static inline uint16_t router_owner(const struct router *r, uint32_t place) {
    uint16_t shards[ROUTER_COPIES_MAX];
    if (likely(!r->is_pool)) return r->map->owner[place];
    return r->kind->owners(r, place, shards) ? shards[0] : TOPOLOGY_NONE;
}
/* Shards that hold the place; none: nobody does. */
static inline unsigned router_owners(const struct router *r, uint32_t place,
                                     uint16_t shards[ROUTER_COPIES_MAX]) {
    return r->kind->owners(r, place, shards);
}

#endif
