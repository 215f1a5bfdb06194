/* Finds the pairs of slots that requests keep using together, among any number of pairs that occur by chance.
 * It has a fixed size, and does no I/O. A zero-initialised sketch is empty. */
#ifndef TORC_PROXY_PAIR_SKETCH_H
#define TORC_PROXY_PAIR_SKETCH_H

#include "common/slots/slot_list.h"

#define PAIR_SKETCH_ENTRIES 1024

struct slot_pair {
    uint16_t low, high;
    uint16_t requests, seconds; /* since it entered the sketch; they stop at UINT16_MAX */
    uint32_t weight;            /* its requests, fading; 0: the entry is free */
    bool is_recent;             /* it had a request in the current second */
};

struct pair_sketch {
    struct slot_pair pairs[PAIR_SKETCH_ENTRIES];
    uint32_t slot_weights[SLOTS_COUNT]; /* the requests of each slot, fading like those of the pairs */
    unsigned next_victim;
};

/* What makes a pair steady. */
struct pair_rule {
    unsigned requests, seconds; /* at least so many requests, in so many different seconds */
    unsigned share;             /* at least one in so many requests of its busier slot */
};

/* Counts a request with at least two slots. Returns whether a pair has reached rule->requests with it. */
bool pair_sketch_count(struct pair_sketch *s, const struct slot_list *slots, const struct pair_rule *rule);
/* Call once a second. */
void pair_sketch_fade(struct pair_sketch *s);
/* Lists the steady pairs that had a request in the current second, the heaviest first. They are borrowed
 * until the sketch changes. */
unsigned pair_sketch_list(const struct pair_sketch *s, const struct pair_rule *rule,
                          const struct slot_pair *out[PAIR_SKETCH_ENTRIES]);

#endif
