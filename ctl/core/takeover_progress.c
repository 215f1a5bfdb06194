/* See takeover_progress.h. */
#include "ctl/core/takeover_progress.h"

#define SETBACKS_MAX 8 /* for each server; the counters also start again with each phase of a sync */

bool takeover_has_advanced(struct takeover_seen *seen, uint64_t progress, unsigned servers) {
    if (progress == 0 || progress == seen->latest) return false;
    if (servers > seen->servers_max) seen->servers_max = servers;
    seen->setbacks += progress < seen->latest;
    seen->latest = progress;
    if (progress > seen->highest)
        seen->highest = progress;
    else if (seen->setbacks > SETBACKS_MAX * seen->servers_max)
        return false;
    seen->advances++;
    return true;
}
