/* The outcome of a failover: the state that its decision was based on, and the member to promote. */
#ifndef TORC_SENTINEL_PROMOTION_H
#define TORC_SENTINEL_PROMOTION_H

#include "common/record/record.h"

/* A setting of a group, "<run> <epoch> <offset>": a failover waits for the primary's files, which may reach
 * that position. It informs the sentinels that have restarted since the primary failed. */
#define RECORD_AWAITED "awaited"

struct record_promotion {
    char group[RECORD_NAME_MAX + 1];
    uint64_t epoch, changed, configuration; /* the values when the failover began; all must still hold */
    char run[RECORD_ID_LEN + 1];            /* the run that reported its position; "" for a real Redis */
    char primary[RECORD_ID_LEN + 1];        /* the next primary; naming the current one confirms it */
    /* Whether the next primary may lack acknowledged writes, and if so why, and where its stream ends. */
    enum { LOSS_NONE, LOSS_CRASH, LOSS_FORCED, LOSS_TIMEOUT } loss;
    uint64_t offset;
    bool lacks_replicas; /* it is a standby member, and too few others answer for `acks` */
};

#endif
