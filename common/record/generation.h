/* A generation names one life of the sentinels' register. The first is {0, 0}. Each attempt to rebuild the
 * register from the servers' copies of the record takes a higher counter and a fresh random number, so two
 * rival attempts never share a generation. Changing the sentinels by a seal keeps the generation. */
#ifndef TORC_RECORD_GENERATION_H
#define TORC_RECORD_GENERATION_H

#include <stdint.h>

struct generation {
    uint64_t counter, nonce;
};

/* Negative, zero or positive, as `a` is lower than, equal to or higher than `b`. */
static inline int generation_compare(struct generation a, struct generation b) {
    if (a.counter != b.counter) return a.counter < b.counter ? -1 : 1;
    return (a.nonce > b.nonce) - (a.nonce < b.nonce);
}

#endif
