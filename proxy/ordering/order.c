/* See order.h. The footprints of a client's requests are merged into one struct flight, so the rule costs the
 * same for any length of queue. */
#include "proxy/ordering/order.h"
#include "common/base/panic.h"

#define EFFECTS_WITH_LANES (EFFECT(MESSAGE) - 1)

static const struct {
    bool is_pipelined; /* a request may be sent behind others of this kind */
    bool is_serial;    /* and runs after all of them, whatever its shard */
} connections[] = {
    [VIA_SHARED] = {true, false},   [VIA_OTHER] = {false, false},
    [VIA_ALL] = {false, false},     /* a later request could overtake a redirected or halted one */
    [VIA_SIDE] = {false, false},    /* a detour resends its requests in turns */
    [VIA_PRIVATE] = {false, false}, /* the connection's state must be known first */
    [VIA_BATCH] = {true, true},     [VIA_REPEATED] = {false, false},
};

static int32_t lane_of(const struct topology *map, int effect, int32_t slot) {
    return slot >= 0 && effect < EFFECT_PROGRAM ? map->owner[slot] : slot;
}

static inline void add_lane(struct flight *flight, const struct topology *map, int effect, int32_t slot) {
    int32_t lane = lane_of(map, effect, slot);
    flight->lanes[effect] = flight->effects >> effect & 1 && flight->lanes[effect] != lane ? -1 : lane;
}

inline void flight_add(struct flight *flight, const struct topology *map, uint64_t effects, int32_t slot) {
    if (likely(effects == EFFECT(WRITE))) {
        add_lane(flight, map, EFFECT_WRITE, slot);
    } else {
        for (uint64_t left = effects & EFFECTS_WITH_LANES; left; left &= left - 1)
            add_lane(flight, map, __builtin_ctzll(left), slot);
    }
    flight->effects |= effects;
}

uint64_t flight_passed(const struct flight *flight, const struct topology *map, uint64_t overlaps,
                       int32_t slot) {
    uint64_t passed = flight->effects & overlaps;
    if (unlikely(flight->effects & EFFECT(SELECT))) return passed;
    for (uint64_t left = passed & EFFECTS_WITH_LANES; left && slot >= 0; left &= left - 1) {
        int effect = __builtin_ctzll(left);
        if (flight->lanes[effect] == lane_of(map, effect, slot)) passed &= ~(UINT64_C(1) << effect);
    }
    return passed;
}

inline bool order_allows(const struct flight *flight, enum via via, const struct topology *map,
                         const struct footprint *next) {
    if (next->via != via || !connections[via].is_pipelined) return false;
    return likely(!(flight->effects & next->overlaps)) || connections[via].is_serial ||
           !flight_passed(flight, map, next->overlaps, next->slot);
}
