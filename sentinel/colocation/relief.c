/* One relief moves a few slots, towards the point where both shards are equally full. The shards are then
 * measured again, so a wrong estimate does not add up. */
#include "sentinel/colocation/relief.h"
#include "common/sites/sites.h"
#include "sentinel/record/colocation_changes.h"

/* Parts of `maxmemory`: */
#define TARGET_FULL 0.85  /* leaves a margin to the point where the target refuses */
#define SETS_HEAVY  0.1   /* sets that hold less are not the cause, and stay whole */
#define WORTHWHILE  0.001 /* the least that a relief moves */

#define OVERSHOOT 1.3 /* of the bytes that would level the shards, because slots cannot be cut */

static bool can_take_part(const struct record *r, const struct shard_facts *shards, unsigned group) {
    return placement_can_take(r, shards, group) && !shards[group].has_operation && shards[group].max_bytes;
}

static bool has_budget(const struct colocation *c) {
    unsigned slots = 0;
    for (unsigned i = 0; i < c->departure_count; i++)
        slots += c->departures[i].slots.count;
    return slots < RELIEF_SLOTS_MAX && c->departure_count < COLOCATION_DEPARTURES_MAX;
}

static bool share_memory(const struct record *r, const struct shard_facts *shards, unsigned a, unsigned b) {
    return shards[a].lends && shards[b].lends &&
           strcmp(record_primary(&r->groups[a])->host, record_primary(&r->groups[b])->host) == 0;
}

uint16_t relief_target(const struct record *r, const struct shard_facts *shards, uint16_t source) {
    uint16_t target = SLOT_MAP_NONE;
    double fill = shard_fill(&shards[source], 0), least = TARGET_FULL;
    if (!shard_is_filling(fill, 0) || !can_take_part(r, shards, source) ||
        r->groups[source].slots <= 2 * SLOT_LIST_MAX || !has_budget(&r->colocation))
        return SLOT_MAP_NONE;
    for (unsigned group = 0; group < r->group_count; group++) {
        if (!can_take_part(r, shards, group) || shard_fill(&shards[group], 0) >= least ||
            share_memory(r, shards, source, group) || !placement_is_as_safe(r, shards, source, group))
            continue;
        least = shard_fill(&shards[group], 0);
        target = (uint16_t)group;
    }
    return shard_is_filling(fill, least) ? target : SLOT_MAP_NONE;
}

/* --- the slots --- */

/* A set whose requests cannot cross shards always stays whole, because they would fail. */
static void spare_sets(const struct record *r, const struct placement_facts *facts, uint16_t source,
                       struct slot_set *movable) {
    uint64_t bytes = 0;
    COLOCATION_FOR(set, &r->colocation) {
        SLOT_LIST_FOR(slot, &set->slots) {
            if (r->owner[*slot] == source) bytes += facts->bytes[*slot];
        }
    }
    bool are_heavy = (double)bytes >= SETS_HEAVY * (double)facts->shards[source].max_bytes;
    COLOCATION_FOR(set, &r->colocation) {
        SLOT_LIST_FOR(slot, &set->slots) {
            bool is_heavy =
                (double)facts->bytes[*slot] >= WORTHWHILE * (double)facts->shards[source].max_bytes;
            if (!are_heavy || !is_heavy || set->reason == COLOCATION_TOO_LARGE)
                slot_set_remove(movable, *slot);
        }
    }
}

struct choice {
    double wanted, allowed; /* bytes */
    double bytes;
    struct slot_list slots;
};

static bool wants_more(const struct choice *c) {
    return c->slots.count < SLOT_LIST_MAX && c->bytes < c->wanted;
}

static bool fits(const struct choice *c, uint64_t bytes) {
    return c->bytes + (double)bytes <= c->allowed;
}

static void take(struct choice *c, unsigned slot, uint64_t bytes) {
    slot_list_add(&c->slots, slot);
    c->bytes += (double)bytes;
}

static void take_first(struct choice *c, const struct slot_set *movable, const uint64_t *bytes) {
    SLOT_SET_FOR(slot, movable) {
        if (wants_more(c) && fits(c, bytes[slot])) take(c, slot, bytes[slot]);
    }
}

static void take_heaviest(struct choice *c, struct slot_set movable, const uint64_t *bytes) {
    while (wants_more(c)) {
        unsigned best = SLOTS_COUNT;
        SLOT_SET_FOR(slot, &movable) {
            if (fits(c, bytes[slot]) && (best == SLOTS_COUNT || bytes[slot] > bytes[best])) best = slot;
        }
        if (best == SLOTS_COUNT) return;
        slot_set_remove(&movable, best);
        take(c, best, bytes[best]);
    }
}

struct slot_list relief_choose(const struct record *r, const struct placement_facts *facts, uint16_t source,
                               uint16_t target) {
    const struct shard_facts *from = &facts->shards[source], *to = &facts->shards[target];
    struct slot_set movable = {0};
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (r->owner[slot] == source && facts->bytes[slot] &&
            !sites_slot_conflict(r, slot, &r->groups[target]))
            slot_set_add(&movable, slot);
    spare_sets(r, facts, source, &movable);
    departures_remove_returned(&r->colocation, r->groups[source].name, &movable);

    double level =
        (shard_fill(from, 0) - shard_fill(to, 0)) / (1 / (double)from->max_bytes + 1 / (double)to->max_bytes);
    double free_bytes = (TARGET_FULL - shard_fill(to, 0)) * (double)to->max_bytes;
    struct choice first = {.wanted = level,
                           .allowed = OVERSHOOT * level < free_bytes ? OVERSHOOT * level : free_bytes};
    struct choice heaviest = first;
    take_first(&first, &movable, facts->bytes);
    take_heaviest(&heaviest, movable, facts->bytes);
    if (heaviest.bytes < WORTHWHILE * (double)from->max_bytes) return (struct slot_list){0};
    return 2 * first.bytes >= heaviest.bytes ? first.slots
                                             : heaviest.slots; /* neighbours keep the slot map short */
}
