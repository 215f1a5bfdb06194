/* A simulated primary with two replicas, one sub-replica and writing clients. Links are cut and delayed;
 * servers crash, lose unsynced writes or whole disks, and change roles.
 *
 *      writer n ─► SELECT n ─► SET w<n> 1, 2, 3 … ─► primary ─┬─► replica
 *                                                             └─► middle ─► tail
 *
 * Throughout a run, two servers at the same offset of the same stream must hold the same data. At the end,
 * when the faults have stopped, all servers must hold the same data, including every acknowledged write. */
#ifndef TORC_TESTS_SIM_REPLICATION_WORLD_H
#define TORC_TESTS_SIM_REPLICATION_WORLD_H

#include "common/io/io_stream.h"
#include "tests/sim/machine.h"
#include "tests/sim/seeds.h"

#define NODES        4
#define PLACES       (NODES + 1) /* network locations; the last one is the writers' */
#define WRITERS      3
#define TRANSACTIONS 2 /* the writer that writes two keys at once */
#define EVENTS       12

struct writer {
    struct world *world;
    struct io_stream stream;
    struct buf out, in;
    int number, next, acked; /* its database; the last value sent; the last value acknowledged */
    bool open, up, busy, leaving;
};

struct world {
    struct rng rng;
    struct sim_world *sim;
    struct io *io; /* of the writers */
    struct machine nodes[NODES];
    struct writer writers[WRITERS];
    int primary, middle,
        tail;      /* the tail replicates from the middle, the others from the primary; -1: none */
    unsigned acks; /* replicas that must have a write before it is acknowledged */
    bool quiet;    /* the writers pause */
    int compared;
    char failure[FAILURE_MAX];
};

/* Whether servers that start from now on use catch-ups, however few keys they have. */
extern bool world_catches_up;

/* Starts the servers and the writers. The seed determines the whole run, including the servers' random
 * numbers. */
struct world *world_begin(uint64_t seed, unsigned acks);
/* Injects EVENTS random faults. */
void world_inject_faults(struct world *w);
/* Drops a replica's link when it has received part of a transaction, which random faults seldom hit. The seed
 * must be odd. */
void world_drop_link_within_transaction(struct world *w);
/* Repairs the links, waits until the servers converge and compares them. The first violation, if any, is
 * copied to `failure` (FAILURE_MAX bytes). */
void world_end(struct world *w, char *failure);

void world_run(struct world *w, int64_t us);
struct repl *world_repl(struct world *w, int node);
int world_followed(const struct world *w, int node); /* the node that `node` replicates from */

#endif
