/* The inside of a failover, for its files and its tests. One block of memory without pointers. */
#ifndef TORC_SENTINEL_FAILOVER_INT_H
#define TORC_SENTINEL_FAILOVER_INT_H

#include "sentinel/failover/failover.h"

struct failover_sentinel {
    char id[RECORD_ID_LEN + 1];
    bool ask; /* is to be asked (again) */
    bool refused;
    int64_t renewed_us; /* it renewed the primary at this time or before */
};

struct failover_member {
    char id[RECORD_ID_LEN + 1];
    bool away;
    bool ask; /* is to be asked (again) for what its part is now */
    bool refused, told;
    int64_t renewed_us;          /* as above */
    struct member_position data; /* if it told */
    enum member_state state;     /* as it was seen last, and the rest */
    char run[RECORD_ID_LEN + 1];
    bool guarded;
    uint64_t epoch, offset;
    unsigned priority;
};

enum failover_phase {
    PHASE_TELL,    /* planned: until a majority of sentinels knows of it, and would bring it to an end */
    PHASE_STOP,    /* planned: the primary is to refuse its own epoch, and to tell where its stream ends */
    PHASE_FOLLOW,  /* planned: until a replica has all of it */
    PHASE_REFUSE,  /* until nobody can renew the primary, and its lease is over */
    PHASE_DETACH,  /* until those who may succeed it have told what they have */
    PHASE_PROPOSE, /* until there is a record of the next epoch */
    PHASE_END
};

struct failover {
    enum failover_kind kind;
    enum failover_phase phase;
    struct record_promotion promotion; /* .epoch: the one that ends */
    char led_by[RECORD_ID_LEN + 1];    /* the run that leads the epoch that ends */
    char target[RECORD_ID_LEN + 1];    /* "": the best */
    unsigned refusals;                 /* of replicas that are needed; 0: nothing was promised */
    int64_t in_force_since_us, began_us, phase_us, again_us, due_us;
    bool propose, tell_end;
    bool unsure;   /* the primary may not know all its replicas yet */
    bool any_heir; /* planned: replicas of the best priority were waited for in vain */
    const char *why;
    unsigned sentinel_count, member_count, primary; /* index */
    struct failover_sentinel sentinels[RECORD_SENTINELS_MAX];
    struct failover_member members[];
};

#endif
