/* Finds the bursts in the counts of a history's seconds. */
#ifndef TORC_CTL_BACKUP_BURSTS_H
#define TORC_CTL_BACKUP_BURSTS_H

#include "common/backup/moments.h"

struct burst {
    int64_t at_s, seconds;
    uint64_t count;
};

/* Replaces the entries of `seconds` by the bursts that they form, and returns the number of bursts. The
 * entries must be in order of time, and lie within `all`. The usual count of a second is taken to be at least
 * `usual_min`. */
size_t bursts_find(struct burst *seconds, size_t count, const struct moments *all, uint64_t usual_min);

#endif
