/* Stand-ins for managed servers, where thousands of real ones would be too slow.
 *
 * A stand-in speaks a server's protocol with real sentinels, proxies and servers: it sends heartbeats, takes
 * its role from the record, and answers fences, INFO and probes. It has no data, no disk, no lease and no
 * replication, and opens no connection. Its INFO has only the fields that a sentinel needs. All stand-ins
 * share one copy of each excerpt that has slots. */
#ifndef TORC_TESTS_SIM_FAILOVER_STAND_IN_H
#define TORC_TESTS_SIM_FAILOVER_STAND_IN_H

#include "common/io/sim.h"
#include "common/record/record.h"

#define STAND_IN_ZONES 3

struct stand_in_address {
    unsigned host;
    int port;
};

/* What a test may read of one stand-in. */
struct stand_in_state {
    uint64_t version, epoch; /* of its record and its group; 0: it has no record */
    bool is_primary;
    uint64_t records, record_bytes; /* received with GUARD ADOPT */
    uint64_t messages;              /* published at another server */
};

enum stand_in_kind {
    STAND_IN_CURRENT,
    STAND_IN_OLDER,  /* announces neither deltas nor failure reports, and panics if it gets one */
    STAND_IN_MISFIT, /* no delta fits its record */
};

struct stand_ins;

/* They run on the machines from `first_host` on, one for each zone. */
struct stand_ins *stand_ins_create(struct sim_world *sim, unsigned first_host, enum stand_in_kind kind);
void stand_ins_destroy(struct stand_ins **all);
/* Starts one member of `group` (borrowed), which has STAND_IN_ZONES members and begins with the first as its
 * primary. */
const struct stand_in_state *stand_ins_add(struct stand_ins *all, const char *group,
                                           const struct stand_in_address *members, unsigned index);

#endif
