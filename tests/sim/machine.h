/* A machine that runs a torc-server in a simulated world. The process can stop and restart; the disk and the
 * address stay. TORC_TEST_LOG=1 shows the servers' logs. */
#ifndef TORC_TESTS_SIM_MACHINE_H
#define TORC_TESTS_SIM_MACHINE_H

#include "common/io/sim.h"
#include "server/server.h"

struct machine {
    struct sim_world *sim;            /* borrowed */
    struct mem_account *test_account; /* charged for allocations outside the server's turns */
    struct io *disk;                  /* holds the disk while no server runs */
    struct server *server;            /* NULL while it is stopped */
    unsigned host;                    /* the address is 127.0.0.<host> */
    int port;
    bool paused;
    bool spills; /* its servers send every value to disk at once */
};

enum machine_end {
    END_CLEAN,
    END_KILLED, /* everything written survives */
    END_POWER,  /* only synced data survives, and the machine is unreachable until its next start */
    END_WIPED,  /* the disk is lost */
};

void machine_init(struct machine *m, struct sim_world *sim, unsigned host, int port);
void machine_deinit(struct machine *m); /* the server must be stopped */
/* Starts a replica of `primary`, or a primary if that is NULL. `options` holds names and values, then NULL.
 */
void machine_start(struct machine *m, uint64_t seed, const struct machine *primary,
                   const char *const *options);
void machine_stop(struct machine *m, enum machine_end how);
void machine_pause(struct machine *m, bool paused); /* SIGSTOP and SIGCONT */

/* Whether the machines of this seed's world should spill. */
bool machine_spills_with(uint64_t seed);
/* For checkers: a key's entry with its value in memory, or NULL. */
const struct entry *machine_find(struct keyspace *ks, int db, struct slice key);

#endif
