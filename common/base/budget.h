/* A share of one turn of the event loop: a time, or in a simulation a number of steps. */
#ifndef TORC_BASE_BUDGET_H
#define TORC_BASE_BUDGET_H

#include "common/base/clock.h"

struct budget {
    uint64_t until_cycles;
    int64_t steps;
};

/* `measured` is false in a simulation, where no time passes within a turn. */
static inline struct budget budget_for(bool measured, int64_t us) {
    if (!measured) return (struct budget){.steps = us / 16};
    return (struct budget){.until_cycles = clock_cycles() + (uint64_t)((double)us * clock_cycles_per_us())};
}

/* Whether another step may be taken. */
static inline bool budget_allows(struct budget *b) {
    return b->until_cycles ? clock_cycles() < b->until_cycles : b->steps-- > 0;
}

#endif
