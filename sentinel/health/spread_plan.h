/* Chooses each group's primary so that the machines' numbers of primaries are as even as they can be, and
 * among such choices one that changes the fewest groups. */
#ifndef TORC_SENTINEL_HEALTH_SPREAD_PLAN_H
#define TORC_SENTINEL_HEALTH_SPREAD_PLAN_H

#include <stdint.h>

struct spread_group {
    unsigned *machines;       /* owned; the number of each member's machine */
    uint64_t candidates;      /* a bit for each member that may be chosen, including the primary */
    unsigned primary, chosen; /* indexes of members; equal at first */
};

struct spread_plan {
    struct spread_group *groups; /* owned */
    unsigned group_count, machine_count;
};

/* Takes one primary off a crowded machine. Returns false if the plan cannot be improved. */
bool spread_plan_improve(struct spread_plan *p);
void spread_plan_deinit(struct spread_plan *p);

#endif
