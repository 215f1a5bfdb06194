/* The kinds of failover, and the reasons for which one promotes no member (failover_hold.h). */
#ifndef TORC_SENTINEL_FAILOVER_KIND_H
#define TORC_SENTINEL_FAILOVER_KIND_H

enum failover_kind {
    FAILOVER_UNPLANNED, /* the primary is down, or restarted and cannot resume its epoch */
    FAILOVER_PLANNED,   /* the primary is up and hands over its role */
    FAILOVER_FORCED,    /* an operator accepts data loss: PLANNED if the primary cooperates, else no quorum is
                           needed */
};

enum failover_hold {
    HOLD_NONE,
    HOLD_OUTLIVED,   /* a member that may have stopped after the best candidate is not back */
    HOLD_FILES_LOST, /* the primary is back without its files, and no copy is known to be as recent */
    HOLD_DROPPED,    /* the best copy may be in the files of a replica that has dropped its data */
    HOLD_BOOTING,    /* the candidate has crashed or was cut off, and newer files still have time to return */
};

#endif
