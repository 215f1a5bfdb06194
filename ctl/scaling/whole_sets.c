/* The planner sees only the first slot of a set, and the others follow it. It does no I/O. */
#include "ctl/scaling/whole_sets.h"
#include "common/base/mem.h"

bool whole_sets_balance(const struct colocation *c, const struct balance_request *request,
                        uint16_t owner[SLOTS_COUNT]) {
    struct balance_request merged = *request;
    struct slot_set followers = {0};
    double *cost = request->cost ? mem_alloc(SLOTS_COUNT * sizeof(*cost)) : NULL;
    if (cost) merged.cost = memcpy(cost, request->cost, SLOTS_COUNT * sizeof(*cost));
    COLOCATION_FOR(set, c) {
        const uint16_t *slots = set->slots.slots;
        if (colocation_owner(&set->slots, owner) == SLOT_MAP_NONE) continue;
        for (unsigned i = 1; i < set->slots.count; i++) {
            if (cost) cost[slots[0]] += cost[slots[i]];
            owner[slots[i]] = SLOT_MAP_NONE;
            slot_set_add(&followers, slots[i]);
        }
    }
    bool ok = balance_slots(&merged, owner);
    SLOT_SET_FOR(slot, &followers) owner[slot] = owner[colocation_set_of(c, slot)->slots.slots[0]];
    mem_free(cost);
    return ok;
}

void whole_sets_extend(const struct record *r, uint16_t owner[SLOTS_COUNT], struct slot_set *added) {
    COLOCATION_FOR(set, &r->colocation) {
        uint16_t target = SLOT_MAP_NONE;
        SLOT_LIST_FOR(slot, &set->slots) {
            if (owner[*slot] != r->owner[*slot]) target = owner[*slot];
        }
        SLOT_LIST_FOR(slot, &set->slots) {
            if (target == SLOT_MAP_NONE || owner[*slot] == target || owner[*slot] == SLOT_MAP_NONE) continue;
            owner[*slot] = target;
            slot_set_add(added, *slot);
        }
    }
}

bool whole_sets_fill_group(const struct record *r, unsigned group) {
    COLOCATION_FOR(set, &r->colocation) {
        if (set->slots.count == r->groups[group].slots && colocation_owner(&set->slots, r->owner) == group)
            return true;
    }
    return false;
}
