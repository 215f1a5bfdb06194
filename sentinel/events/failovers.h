/* The latest changes of a primary that this sentinel has seen since its start, for SENTINEL FAILOVERS. */
#ifndef TORC_SENTINEL_FAILOVERS_H
#define TORC_SENTINEL_FAILOVERS_H

#include "common/record/record.h"
#include "common/resp/resp_writer.h"

#define FAILOVERS_MAX 20

struct failovers { /* zero-initialised is valid */
    struct past_failover {
        int64_t at_ms;
        uint64_t epoch;
        char group[RECORD_NAME_MAX + 1], from[RECORD_HOST_MAX + 8], to[RECORD_HOST_MAX + 8];
    } ring[FAILOVERS_MAX];
    uint64_t count; /* that were ever noted */
};

/* Notes a failover if the two states of a group have different primaries. */
void failovers_note(struct failovers *f, const struct record_group *before, const struct record_group *now,
                    int64_t now_ms);
/* An array with a map for each, the newest first. */
void failovers_write(const struct failovers *f, struct resp_writer *reply);

#endif
