/* What is known of the members of a group. */
#ifndef TORC_SENTINEL_OBSERVED_STATE_H
#define TORC_SENTINEL_OBSERVED_STATE_H

#include "common/record/member_state.h"
#include "common/record/record.h"

/* What was last heard from a member, by a BEAT of its guard or, of a real Redis, by INFO: that is FREE as a
 * primary, JOINING in a full sync, and FOLLOWING otherwise, whether its link is up or not. */
struct observed_state {
    enum member_state state;
    char run[RECORD_ID_LEN + 1]; /* its run_id */
    bool guarded;                /* it knows GUARD */
    bool is_replica;             /* by its own words */
    bool busy;                   /* with a long command */
    bool disk_fails;             /* so it takes no writes */
    bool unhealthy;              /* a real Redis that answers, and counts as down all the same */
    bool info_is_stale;          /* a real Redis answered PING, and all else is of an earlier INFO */
    bool link_down;              /* a real Redis whose link to its primary is not up */
    uint64_t epoch;              /* under which it leads or follows */
    uint64_t version;            /* of the record that it satisfies */
    uint64_t offset;
    unsigned priority;                      /* replica-priority; 0: never a primary */
    char primary_host[RECORD_HOST_MAX + 1]; /* whom a real Redis follows; "": nobody */
    uint16_t primary_port;
};

/* What a member has, by its own word after GUARD DETACH. */
struct member_position {
    char run[RECORD_ID_LEN + 1];
    uint64_t epoch, offset; /* of its last entry */
    enum { DATA_NONE, DATA_COMPLETE, DATA_UNCERTAIN } completeness;
};

#endif
