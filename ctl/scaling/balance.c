/* Each shard gets a target, in proportion to its weight. Slots go only from shards above their target to
 * shards below it, so no more moves than the excess.
 *
 * A slot cannot be split, so the few heavy ones are placed first, one by one. The targets are then computed
 * again around them: a shard whose heavy slots exceed its share gives up all its other slots. Light slots
 * leave from the end of a shard's ranges, which keeps the slot map short. */
#include "ctl/scaling/balance.h"
#include "common/base/mem.h"
#include <math.h>
#include <stdlib.h>

#define HEAVY_TIMES_MEAN 16
#define BISECTIONS       100

struct shard_load {
    struct balance_shard role;
    double load, target;
    double heavy; /* the part of `load` that is in heavy slots */
};

struct balance {
    struct shard_load *shards; /* owned */
    unsigned count;
    const double *cost;
    uint16_t *owner;
    double total;      /* the load of the shards that take part */
    double heavy_cost; /* a slot that costs more is heavy */
};

struct heavy_slot {
    double cost;
    unsigned slot;
};

static double cost_of(const struct balance *b, unsigned slot) {
    return b->cost ? b->cost[slot] : 1;
}

static bool takes_part(const struct shard_load *s) {
    return s->role.gives || s->role.takes;
}

static bool can_take(const struct shard_load *s) {
    return s->role.takes && s->role.weight > 0;
}

/* The slot's owner if that gives slots, or else NULL. */
static struct shard_load *giver_of(const struct balance *b, unsigned slot) {
    return b->owner[slot] != SLOT_MAP_NONE && b->shards[b->owner[slot]].role.gives
               ? &b->shards[b->owner[slot]]
               : NULL;
}

static void move_slot(struct balance *b, unsigned slot, struct shard_load *to) {
    struct shard_load *from = &b->shards[b->owner[slot]];
    double cost = cost_of(b, slot), heavy = cost > b->heavy_cost ? cost : 0;
    from->load -= cost;
    from->heavy -= heavy;
    to->load += cost;
    to->heavy += heavy;
    b->owner[slot] = (uint16_t)(to - b->shards);
}

static void add_up_loads(struct balance *b) {
    unsigned slots = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++) {
        if (b->owner[slot] == SLOT_MAP_NONE || !takes_part(&b->shards[b->owner[slot]])) continue;
        b->shards[b->owner[slot]].load += cost_of(b, slot);
        b->total += cost_of(b, slot);
        slots++;
    }
    b->heavy_cost = slots ? HEAVY_TIMES_MEAN * b->total / slots : 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (b->owner[slot] != SLOT_MAP_NONE && cost_of(b, slot) > b->heavy_cost)
            b->shards[b->owner[slot]].heavy += cost_of(b, slot);
}

/* --- targets --- */

/* Sets the targets for this load per unit of weight, and returns their sum. */
static double try_level(struct balance *b, double level, bool heavy_stays) {
    double sum = 0;
    for (struct shard_load *s = b->shards; s < b->shards + b->count; s++) {
        double least = !s->role.gives ? s->load : heavy_stays ? s->heavy : 0;
        s->target =
            fmax(least, s->role.takes ? level * s->role.weight : fmin(level * s->role.weight, s->load));
        if (takes_part(s)) sum += s->target;
    }
    return sum;
}

/* Finds the level at which the targets add up to the total. */
static void set_targets(struct balance *b, bool heavy_stays) {
    double low = 0, high = 0;
    for (const struct shard_load *s = b->shards; s < b->shards + b->count; s++)
        if (can_take(s)) high = fmax(high, b->total / s->role.weight);
    for (int i = 0; i < BISECTIONS; i++) {
        double middle = (low + high) / 2;
        if (try_level(b, middle, heavy_stays) < b->total)
            low = middle;
        else
            high = middle;
    }
    try_level(b, high, heavy_stays);
}

/* Makes the targets whole numbers of slots. The remainder goes first to shards that have such a slot already.
 */
static void round_targets(struct balance *b) {
    bool *has_fraction = mem_zalloc(b->count * sizeof(*has_fraction));
    double left = b->total;
    for (unsigned i = 0; i < b->count; i++) {
        struct shard_load *s = &b->shards[i];
        double whole = floor(s->target + 1e-6);
        has_fraction[i] = s->target - whole > 1e-6;
        s->target = whole;
        if (takes_part(s)) left -= whole;
    }
    for (int pass = 0; pass < 2; pass++)
        for (unsigned i = 0; i < b->count && left > 0; i++) {
            if (!has_fraction[i] || (pass == 0 && b->shards[i].load <= b->shards[i].target)) continue;
            has_fraction[i] = false;
            b->shards[i].target++;
            left--;
        }
    mem_free(has_fraction);
}

static bool is_within(const struct balance *b, double tolerance) {
    for (const struct shard_load *s = b->shards; s < b->shards + b->count; s++)
        if (fabs(s->load - s->target) > tolerance * s->target) return false;
    return true;
}

static double deficit(const struct shard_load *s) {
    return can_take(s) ? s->target - s->load : -INFINITY;
}

static struct shard_load *largest_deficit(const struct balance *b) {
    struct shard_load *best = b->shards;
    for (struct shard_load *s = b->shards; s < b->shards + b->count; s++)
        if (deficit(s) > deficit(best)) best = s;
    return best;
}

/* --- heavy slots --- */

static int heavier_first(const void *a, const void *b) {
    const struct heavy_slot *x = a, *y = b;
    if (x->cost != y->cost) return x->cost > y->cost ? -1 : 1;
    return (x->slot < y->slot) - (x->slot > y->slot);
}

static double heavy_level(const struct shard_load *s, double more) {
    return s->role.weight > 0 ? (s->heavy + more) / s->role.weight : INFINITY;
}

/* Moves the slot if its owner's heavy slots alone exceed its target, and another shard would be better off
 * with it than the owner is. */
static void separate_heavy_slot(struct balance *b, struct heavy_slot h) {
    struct shard_load *from = giver_of(b, h.slot), *to = NULL;
    if (from == NULL || from->heavy <= from->target) return;
    for (struct shard_load *s = b->shards; s < b->shards + b->count; s++)
        if (can_take(s) && (to == NULL || heavy_level(s, h.cost) < heavy_level(to, h.cost))) to = s;
    if (to && heavy_level(to, h.cost) < heavy_level(from, 0) * (1 - 1e-9)) move_slot(b, h.slot, to);
}

static void place_heavy_slots(struct balance *b, double tolerance) {
    struct heavy_slot *heavy = mem_alloc(SLOTS_COUNT * sizeof(*heavy));
    unsigned count = 0;
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (giver_of(b, slot) && cost_of(b, slot) > b->heavy_cost)
            heavy[count++] = (struct heavy_slot){cost_of(b, slot), slot};
    qsort(heavy, count, sizeof(*heavy), heavier_first);
    for (unsigned i = 0; i < count; i++) {
        struct shard_load *from = giver_of(b, heavy[i].slot), *to = largest_deficit(b);
        double room = fmin(from->load - from->target, deficit(to));
        double overshoot = fmin(room, tolerance * fmin(from->target, to->target));
        if (room > 0 && heavy[i].cost <= room + overshoot) move_slot(b, heavy[i].slot, to);
    }
    for (unsigned i = count; i-- > 0;)
        separate_heavy_slot(b, heavy[i]);
    mem_free(heavy);
}

/* --- light slots --- */

/* Whether the slot would bring the shard closer to its target. */
static bool has_room(const struct shard_load *s, double cost) {
    return cost < 2 * deficit(s);
}

/* Prefers a shard whose range the slot's range would extend. Returns NULL if no shard has room. */
static struct shard_load *pick_receiver(const struct balance *b, unsigned slot) {
    double cost = cost_of(b, slot);
    struct shard_load *emptiest = largest_deficit(b);
    if (!has_room(emptiest, cost)) {
        /* What each receiver lacks may be less than half a slot, and still add up to whole slots. */
        const struct shard_load *from = giver_of(b, slot);
        return deficit(emptiest) > 0 && cost * (1 - 1e-6) <= from->load - from->target ? emptiest : NULL;
    }
    uint16_t above = slot + 1 < SLOTS_COUNT ? b->owner[slot + 1] : SLOT_MAP_NONE;
    unsigned first = slot;
    while (first > 0 && b->owner[first - 1] == b->owner[slot])
        first--;
    uint16_t below = first > 0 ? b->owner[first - 1] : SLOT_MAP_NONE;
    if (below != SLOT_MAP_NONE && has_room(&b->shards[below], cost)) return &b->shards[below];
    return above != SLOT_MAP_NONE && has_room(&b->shards[above], cost) ? &b->shards[above] : emptiest;
}

static void place_light_slots(struct balance *b) {
    struct shard_load *to = NULL;
    for (unsigned slot = SLOTS_COUNT; slot-- > 0;) {
        struct shard_load *from = giver_of(b, slot);
        double cost = cost_of(b, slot);
        if (from == NULL || cost >= 2 * (from->load - from->target)) {
            to = NULL;
            continue;
        }
        if (cost == 0 || cost > b->heavy_cost) continue;
        if (to == NULL || !has_room(to, cost)) to = pick_receiver(b, slot);
        if (to == NULL) continue;
        move_slot(b, slot, to);
        /* Slots that cost nothing go with their neighbour. */
        for (unsigned next = slot + 1;
             next < SLOTS_COUNT && giver_of(b, next) == from && cost_of(b, next) == 0; next++)
            move_slot(b, next, to);
    }
}

/* --- the plan --- */

/* With `only_drain`, only shards without a weight give slots. Returns false if the slots cost nothing at all.
 */
static bool balance_once(const struct balance_request *request, const double *cost, bool only_drain,
                         uint16_t *owner) {
    struct balance b = {.count = request->shard_count, .cost = cost};
    b.owner = owner;
    b.shards = mem_zalloc(b.count * sizeof(*b.shards));
    for (unsigned i = 0; i < b.count; i++) {
        b.shards[i].role = request->shards[i];
        if (only_drain && request->shards[i].weight > 0) b.shards[i].role.gives = false;
    }
    add_up_loads(&b);
    set_targets(&b, false);
    if (cost == NULL) {
        round_targets(&b);
        place_light_slots(&b);
    } else if (!is_within(&b, request->tolerance)) {
        place_heavy_slots(&b, request->tolerance);
        set_targets(&b, true);
        if (!is_within(&b, request->tolerance)) place_light_slots(&b);
    }
    mem_free(b.shards);
    return b.total > 0;
}

bool balance_slots(const struct balance_request *request, uint16_t owner[SLOTS_COUNT]) {
    bool has_taker = false;
    for (unsigned i = 0; i < request->shard_count; i++)
        has_taker |= request->shards[i].takes && request->shards[i].weight > 0;
    if (!has_taker) return false;
    bool measured = request->cost && balance_once(request, request->cost, false, owner);
    /* After a plan by cost, a shard without a weight may still have slots that cost little or nothing. */
    balance_once(request, NULL, measured, owner);
    return true;
}
