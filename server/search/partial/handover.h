/* Moves the cursors of proxies off a server that may soon be stopped: a former primary, or a shard that has
 * given away its last slot. The listings of sorted cursors go first. */
#ifndef TORC_SEARCH_PARTIAL_HANDOVER_H
#define TORC_SEARCH_PARTIAL_HANDOVER_H

#include "common/net/resp_client.h"
#include "server/module/module.h"

struct search_handover {
    const struct migration_parts *parts; /* borrowed, as are the next two */
    struct search_runner *runner;
    struct search_cursors *cursors;
    struct search_listing *listing; /* owned: its parcel awaits the reply */
    struct resp_client *link;       /* owned; NULL between two rounds */
    struct link closing;
    struct io_timer timer; /* with a link, its timeout; without one, the pause before the next round */
    int64_t pause_us, lingers_until_us;
    uint64_t round;   /* each offers every cursor once */
    int64_t id;       /* of the cursor whose parcel awaits its reply, or 0 */
    bool is_complete; /* that parcel is its last */
};

void search_handover_init(struct search_handover *h, const struct migration_parts *parts,
                          struct search_runner *runner);
bool search_handover_is_running(const struct search_handover *h);
/* A proxy takes a cursor for lost if no server that answers has it. */
bool search_handover_delays_shutdown(const void *self);

extern const struct module search_handover_module; /* self: the struct above */

#endif
