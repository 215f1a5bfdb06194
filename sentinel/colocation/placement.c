/* Every shard is a candidate, even one that has none of the slots. Of those that the rules allow, the one to
 * which the least has to move is chosen. If that is equal, the one with the fewest slots of other sets is, so
 * that sets spread. */
#include "sentinel/colocation/placement.h"
#include "common/base/mem.h"
#include "common/sites/sites.h"
#include "sentinel/record/colocation_changes.h"

#define SLOT_COST_BYTES (1 << 20) /* moving a slot costs as much as moving this much of its data */
#define MEMORY_FULL     0.9
#define EVICTED_MAX     0.01 /* the part of a full cache that a move may displace */
#define OVERLOADED      0.7

struct placing {
    const struct record *record;
    const struct slot_list *slots;
    const struct placement_facts *facts;
    unsigned *held; /* owned; for each group, its slots in other sets */
    unsigned shard_count;
    uint64_t total_cost;
    double least_busy;
};

struct candidate {
    uint16_t group;
    uint64_t bytes, cost; /* of the slots that would move */
    bool takes_back;      /* one of them has left it */
};

/* An operator has given a group so few slots to keep others away from them. */
static bool is_reserved(const struct record_group *g) {
    return g->slots <= SLOT_LIST_MAX;
}

static uint64_t cost_of(uint64_t bytes) {
    return 1 + bytes / SLOT_COST_BYTES;
}

static struct candidate candidate_of(const struct placing *p, uint16_t group) {
    const struct record *r = p->record;
    struct candidate c = {.group = group};
    for (unsigned i = 0; i < p->slots->count; i++) {
        if (r->owner[p->slots->slots[i]] == group) continue;
        c.bytes += p->facts->bytes[i];
        c.cost += cost_of(p->facts->bytes[i]);
        c.takes_back |= departures_has(&r->colocation, r->groups[group].name, p->slots->slots[i]);
    }
    return c;
}

static bool has_memory(const struct shard_facts *s, uint64_t bytes) {
    return s->max_bytes == 0 || (double)(s->used_bytes + bytes) <= MEMORY_FULL * (double)s->max_bytes ||
           (s->evicts && (double)bytes <= EVICTED_MAX * (double)s->max_bytes);
}

/* A shard that has most of the set has its load already, and crossing costs it more than local requests. */
static bool has_time(const struct placing *p, const struct candidate *c) {
    double busy = p->facts->shards[c->group].busy;
    return busy < OVERLOADED || p->least_busy > busy / 2 || 2 * c->cost < p->total_cost;
}

static bool has_room(const struct placing *p, const struct candidate *c) {
    return has_memory(&p->facts->shards[c->group], c->bytes) && has_time(p, c) &&
           p->held[c->group] <= COLOCATION_SLOTS_MAX / p->shard_count;
}

static bool is_better(const struct placing *p, const struct candidate *a, const struct candidate *b) {
    if (a->cost != b->cost) return a->cost < b->cost;
    if (p->held[a->group] != p->held[b->group]) return p->held[a->group] < p->held[b->group];
    return a->bytes < b->bytes;
}

static bool can_take(const struct placing *p, unsigned group) {
    const struct shard_facts *s = &p->facts->shards[group];
    return !is_reserved(&p->record->groups[group]) && !s->is_down && !s->hides_keys;
}

static bool suits_homes(const struct placing *p, unsigned group) {
    SLOT_LIST_FOR(slot, p->slots) {
        if (sites_slot_conflict(p->record, *slot, &p->record->groups[group])) return false;
    }
    return true;
}

static void add_up(struct placing *p) {
    const struct record *r = p->record;
    COLOCATION_FOR(set, &r->colocation) {
        uint16_t owner = colocation_owner(&set->slots, r->owner);
        if (owner != SLOT_MAP_NONE) p->held[owner] += set->slots.count;
    }
    for (unsigned i = 0; i < p->slots->count; i++)
        p->total_cost += cost_of(p->facts->bytes[i]);
    for (unsigned i = 0; i < r->group_count; i++) {
        if (!can_take(p, i)) continue;
        p->shard_count++;
        if (p->facts->shards[i].busy < p->least_busy) p->least_busy = p->facts->shards[i].busy;
    }
}

static enum colocation_obstacle check_owners(const struct placing *p) {
    const struct record *r = p->record;
    SLOT_LIST_FOR(slot, p->slots) {
        const struct shard_facts *s = &p->facts->shards[r->owner[*slot]];
        if (is_reserved(&r->groups[r->owner[*slot]])) return OBSTACLE_RESERVED;
        if (s->is_down || s->has_operation || s->hides_keys) return OBSTACLE_OPERATION;
    }
    bool fits = r->colocation.departure_count + p->slots->count <= COLOCATION_DEPARTURES_MAX;
    return fits ? OBSTACLE_NONE : OBSTACLE_BUDGET;
}

enum colocation_obstacle placement_choose(const struct record *r, const struct slot_list *slots,
                                          const struct placement_facts *facts, uint16_t *target) {
    struct placing p = {.record = r, .slots = slots, .facts = facts, .least_busy = 1};
    enum colocation_obstacle obstacle = check_owners(&p);
    if (obstacle != OBSTACLE_NONE) return obstacle;

    p.held = mem_zalloc(r->group_count * sizeof(*p.held));
    add_up(&p);
    struct candidate best = {.group = SLOT_MAP_NONE};
    obstacle = OBSTACLE_RESERVED;
    for (unsigned group = 0; group < r->group_count; group++) {
        if (!can_take(&p, group) || !suits_homes(&p, group)) continue;
        if (obstacle == OBSTACLE_RESERVED) obstacle = OBSTACLE_RETURN;
        struct candidate c = candidate_of(&p, (uint16_t)group);
        if (c.takes_back) continue;
        obstacle = OBSTACLE_NO_ROOM;
        if (has_room(&p, &c) && (best.group == SLOT_MAP_NONE || is_better(&p, &c, &best))) best = c;
    }
    mem_free(p.held);
    *target = best.group;
    return best.group == SLOT_MAP_NONE ? obstacle : OBSTACLE_NONE;
}
