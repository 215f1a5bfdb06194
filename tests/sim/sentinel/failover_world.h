/* A model for explore.h: a primary and two replicas, while up to two sentinels run the real failover code.
 *
 * A write is acknowledged once one replica has it. The register is modelled as a record that changes
 * atomically, which register_world.h checks separately. A sentinel is reduced to its fence epoch. There
 * are no clocks, so any wait may end at any time. A message may arrive at any time, any number of times,
 * or never. */
#ifndef TORC_TESTS_FAILOVER_WORLD_H
#define TORC_TESTS_FAILOVER_WORLD_H

#include "sentinel/failover/failover.h"
#include "sentinel/failover/state.h"
#include "tests/sim/sentinel/explore.h"

#define FAILOVER_MESSAGES 1024

struct failover_bounds {
    unsigned writes, crashes, failovers, epochs;
    bool lean;     /* drop messages that can no longer have an effect */
    bool synced;   /* a crashed member keeps all of its data */
    bool outage;   /* all crashes come before the first failover, which is unplanned */
    bool promised; /* the primary's configuration asks for the replica, and the record has no acks */
};

struct shared_record;

struct member_model {
    uint8_t log[8]; /* epoch << 4 | write; write 0 marks the first entry of an epoch */
    uint8_t len, state, epoch, version, fence_epoch, run, had[3];
    bool linked, stopped, uncertain;
    uint8_t needs;
};

struct failover_world {
    struct shared_record *record;
    struct member_model members[3];
    uint8_t sentinels[3]; /* each sentinel's fence epoch */
    struct failover *coordinators[2];
    uint64_t messages[FAILOVER_MESSAGES / 64]; /* bitmap of the messages sent so far */
    uint8_t writes, crashes, failovers, acknowledged, answered_epoch;
    uint8_t destroyed; /* bitmap of the writes whose last copy was lost in a crash */
    const char *violation;
};

extern struct failover_bounds failover_bounds;
extern const struct explore_model failover_model;

void failover_world_begin(struct failover_world *w);
void failover_world_end(struct failover_world *w);
void failover_forget_messages(void);

#endif
