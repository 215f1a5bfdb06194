/* A request counts for the pairs of its busiest slot with each of the others. So fixed keys pair with each
 * other, even if every request also has a new key.
 *
 * A pair belongs to one bucket of four entries. A new pair takes the lightest entry if that has no more than
 * one request, and otherwise takes one request from it. So pairs that occur once replace each other.
 *
 * At a high rate, every pair with a busy slot occurs again and again. Such a pair is told from a steady one
 * by its share of the requests of its two slots. */
#include "proxy/topology/pair_sketch.h"
#include "common/base/panic.h"
#include <stdlib.h>

#define WAYS         4
#define REQUEST      64 /* the weight of one request, so that a fraction of it can fade */
#define FADE_PARTS   8  /* each second takes one part in so many */
#define LESSER_SHARE 16 /* a steady pair has one in so many requests of its less busy slot */

static void add_request(uint32_t *weight) {
    if (*weight <= UINT32_MAX - REQUEST) *weight += REQUEST;
}

/* Returns NULL if the pair gets no entry. */
static struct slot_pair *entry_for(struct pair_sketch *s, uint16_t low, uint16_t high) {
    uint64_t hash = ((uint64_t)low << 16 | high) * 0x9e3779b97f4a7c15u;
    struct slot_pair *bucket = s->pairs + (hash >> 48) % (PAIR_SKETCH_ENTRIES / WAYS) * WAYS;
    unsigned first = s->next_victim++;
    struct slot_pair *lightest = &bucket[first % WAYS];
    for (struct slot_pair *p = bucket; p < bucket + WAYS; p++) {
        if (p->weight && p->low == low && p->high == high) return p;
        if (p->weight < lightest->weight) lightest = p;
    }
    if (lightest->weight > REQUEST) {
        lightest->weight -= REQUEST;
        return NULL;
    }
    *lightest = (struct slot_pair){.low = low, .high = high};
    return lightest;
}

bool pair_sketch_count(struct pair_sketch *s, const struct slot_list *slots, const struct pair_rule *rule) {
    must(slots->count > 1);
    uint16_t busiest = slots->slots[0];
    bool has_reached = false;
    SLOT_LIST_FOR(slot, slots) {
        add_request(&s->slot_weights[*slot]);
        if (s->slot_weights[*slot] > s->slot_weights[busiest]) busiest = *slot;
    }
    SLOT_LIST_FOR(slot, slots) {
        if (*slot == busiest) continue;
        struct slot_pair *p = *slot < busiest ? entry_for(s, *slot, busiest) : entry_for(s, busiest, *slot);
        if (p == NULL) continue;
        add_request(&p->weight);
        p->requests += p->requests < UINT16_MAX;
        p->seconds += !p->is_recent && p->seconds < UINT16_MAX;
        p->is_recent = true;
        has_reached |= p->requests == rule->requests;
    }
    return has_reached;
}

static uint32_t faded(uint32_t weight) {
    return weight - weight / FADE_PARTS - (weight % FADE_PARTS != 0);
}

void pair_sketch_fade(struct pair_sketch *s) {
    for (struct slot_pair *p = s->pairs; p < s->pairs + PAIR_SKETCH_ENTRIES; p++) {
        p->weight = faded(p->weight);
        p->is_recent = false;
    }
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        s->slot_weights[slot] = faded(s->slot_weights[slot]);
}

static bool is_steady(const struct pair_sketch *s, const struct slot_pair *p, const struct pair_rule *rule) {
    uint64_t low = s->slot_weights[p->low], high = s->slot_weights[p->high], weight = p->weight;
    return p->requests >= rule->requests && p->seconds >= rule->seconds &&
           weight * rule->share >= (low > high ? low : high) &&
           weight * LESSER_SHARE >= (low < high ? low : high);
}

static int heavier_first(const void *a, const void *b) {
    const struct slot_pair *x = *(const struct slot_pair *const *)a, *y = *(const struct slot_pair *const *)b;
    return x->weight != y->weight ? (x->weight < y->weight) - (x->weight > y->weight) : (x > y) - (x < y);
}

unsigned pair_sketch_list(const struct pair_sketch *s, const struct pair_rule *rule,
                          const struct slot_pair *out[PAIR_SKETCH_ENTRIES]) {
    unsigned count = 0;
    for (const struct slot_pair *p = s->pairs; p < s->pairs + PAIR_SKETCH_ENTRIES; p++)
        if (p->is_recent && is_steady(s, p, rule)) out[count++] = p;
    qsort((void *)out, count, sizeof(*out), heavier_first);
    return count;
}
