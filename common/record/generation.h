/* A generation names one life of the sentinels' register. The first is {0, 0}. Each attempt to rebuild the
 * register from the servers' copies of the record takes a higher counter and a fresh random number, so two
 * rival attempts never share a generation. Changing the sentinels by a seal keeps the generation. */
#ifndef TORC_RECORD_GENERATION_H
#define TORC_RECORD_GENERATION_H

#include "common/base/slice.h"
#include <stdint.h>

#define GENERATION_TEXT_MAX    48
#define GENERATION_COUNTER_MAX 1000000000
/* A takeover by the standby site raises the counter to the next multiple of this. */
#define GENERATION_TAKEOVER_STEP 1000

struct generation {
    uint64_t counter, nonce;
};

/* Negative, zero or positive, as `a` is lower than, equal to or higher than `b`. */
static inline int generation_compare(struct generation a, struct generation b) {
    if (a.counter != b.counter) return a.counter < b.counter ? -1 : 1;
    return (a.nonce > b.nonce) - (a.nonce < b.nonce);
}

static inline uint64_t generation_takeovers(struct generation g) {
    return g.counter / GENERATION_TAKEOVER_STEP;
}

/* Writes "<counter>-<random number>" and returns `out`. */
const char *generation_text(struct generation g, char out[GENERATION_TEXT_MAX]);
bool generation_parse(struct slice text, struct generation *out);
/* All versions of this generation are above the result, and those of lower counters are below it. So programs
 * of releases that compare only versions still prefer a rebuilt record. */
uint64_t generation_version_floor(struct generation g);

#endif
