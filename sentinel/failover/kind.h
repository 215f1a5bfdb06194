/* The kinds of failover. */
#ifndef TORC_SENTINEL_FAILOVER_KIND_H
#define TORC_SENTINEL_FAILOVER_KIND_H

enum failover_kind {
    FAILOVER_UNPLANNED, /* the primary is down, or restarted and cannot resume its epoch */
    FAILOVER_PLANNED,   /* the primary is up and hands over its role */
    FAILOVER_FORCED,    /* an operator accepts data loss: PLANNED if the primary cooperates, else no quorum is
                           needed */
};

#endif
