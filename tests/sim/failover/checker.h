/* A checker runs clients of its own and calls world_fail when a reply breaks a guarantee. To add one, write a
 * file that defines a `struct checker`, and list it in world.c. */
#ifndef TORC_TESTS_SIM_FAILOVER_CHECKER_H
#define TORC_TESTS_SIM_FAILOVER_CHECKER_H

#include "tests/sim/failover/world.h"

struct checker {
    bool needs_cluster, needs_migrations, needs_transfers, needs_pipelines;
    void (*start)(struct world *w); /* optional */
    /* Optional. Inspects the processes, about every two milliseconds. */
    void (*poll)(struct world *w);
    /* Liveness: after the optional `expect_service`, `missing_service` returns what has not worked since, or
     * NULL. */
    void (*expect_service)(struct world *w);
    const char *(*missing_service)(const struct world *w);
    /* Optional. Runs after the world has recovered. */
    void (*check_final_state)(struct world *w);
    /* Runs after all clients have been closed. */
    void (*destroy)(struct world *w);
};

#endif
