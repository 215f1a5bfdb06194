/* A model for explore.h: a primary and two replicas, while up to two sentinels run the real failover code.
 *
 * A write is acknowledged once one replica has it that the primary's record counts. The register is modelled
 * as a record that changes atomically, which register_world.h checks separately. A sentinel is reduced to its
 * fence epoch. There are no clocks, so any wait may end at any time. A message may arrive at any time, any
 * number of times, or never. */
#ifndef TORC_TESTS_FAILOVER_WORLD_H
#define TORC_TESTS_FAILOVER_WORLD_H

#include "sentinel/failover/failover.h"
#include "sentinel/failover/state.h"
#include "tests/sim/sentinel/explore.h"

#define FAILOVER_MESSAGES 1024

struct failover_bounds {
    unsigned writes, crashes, failovers, epochs;
    bool lean;         /* drop messages that can no longer have an effect */
    bool synced;       /* a crashed member keeps all of its data */
    bool outage;       /* all crashes and zone changes come before the first failover, which is unplanned */
    bool promised;     /* the primary's configuration asks for the replica, and the record has no acks */
    bool one_sentinel; /* spares the orders of the sentinels' fences, where the members are the subject */
    const char *zones; /* 'x' or 'y' for each member at the start; NULL: no zones */
    bool other_zone;   /* the group begins with a proven demand for another zone */
    unsigned zone_changes; /* a member changes its zone, or the demand is turned on or off */
    unsigned changing;     /* which of these may change: a bit for each member, and then one for the demand */
};

struct shared_record;

struct member_model {
    uint8_t log[8]; /* epoch << 4 | write; write 0 marks the first entry of an epoch */
    uint8_t len, state, epoch, version, fence_epoch, run, had[3];
    bool linked, stopped, uncertain;
    uint8_t needs;
    /* As a primary with zones: the replicas that its own record counts, the length of its log when it took
     * that record, and the latest version whose rule all its earlier writes satisfy. */
    uint8_t counted, owed, satisfied;
};

struct failover_world {
    struct shared_record *record;
    struct member_model members[3];
    uint8_t sentinels[3]; /* each sentinel's fence epoch */
    struct failover *coordinators[2];
    uint64_t messages[FAILOVER_MESSAGES / 64]; /* bitmap of the messages sent so far */
    uint8_t writes, crashes, failovers, zone_changes, acknowledged, answered_epoch;
    uint8_t destroyed; /* bitmap of the writes whose last copy was lost in a crash */
    const char *violation;
};

extern struct failover_bounds failover_bounds;
extern const struct explore_model failover_model;

void failover_world_begin(struct failover_world *w);
void failover_world_end(struct failover_world *w);
void failover_forget_messages(void);

#endif
