/* What counts as progress in a wait for servers to become ready (takeover_wait.h). */
#ifndef TORC_CTL_TAKEOVER_PROGRESS_H
#define TORC_CTL_TAKEOVER_PROGRESS_H

#include <stdint.h>

struct takeover_seen { /* zeroed at first */
    uint64_t latest, highest;
    unsigned advances, setbacks, servers_max;
};

/* Whether the sum of the `progress` of so many servers shows that their work advances. Work that keeps
 * starting again does not. */
bool takeover_has_advanced(struct takeover_seen *seen, uint64_t progress, unsigned servers);

#endif
