/* The one rule of order. A client's pipeline runs on several servers at once, and must look as if it ran on
 * one. So each request has a footprint, which states what it may touch and how it travels:
 *
 *      A request waits for an earlier one that overlaps it and travels another way, or may be repeated.
 *
 * Two requests that name the same key need no statement. On one kind of connection they go to the same
 * server, and keep their order through redirects and halts (ordering/probe.h, ordering/detour.h). On
 * different kinds, they are taken to overlap. ordering/admission/footprint.c states every other overlap. */
#ifndef TORC_PROXY_ORDER_H
#define TORC_PROXY_ORDER_H

#include "proxy/clients/flight.h"
#include "proxy/topology/topology.h"

static inline uint64_t order_item(uint32_t hash) {
    return EFFECT(ITEM) << hash % (64 - EFFECT_ITEM);
}

struct footprint {
    uint64_t effects;
    uint64_t overlaps; /* the effects of earlier requests that it must not pass */
    int32_t slot;      /* negative: unknown, or several shards */
    enum via via;
};

void flight_add(struct flight *flight, const struct topology *map, uint64_t effects, int32_t slot);
/* Which of `overlaps` a request for `slot` could pass. */
uint64_t flight_passed(const struct flight *flight, const struct topology *map, uint64_t overlaps,
                       int32_t slot);

/* The rule: whether `next` may be sent behind `flight`, which travels by `via`. */
bool order_allows(const struct flight *flight, enum via via, const struct topology *map,
                  const struct footprint *next);

#endif
