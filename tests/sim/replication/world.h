/* A primary, its replicas, one that follows a replica, and their clients in a simulated world: links are cut
 * and slow, servers crash, lose syncs or whole disks, and change roles.
 *
 *      writer n ─► SELECT n ─► SET w<n> 1, 2, 3 … ─► leader ─┬─► replica
 *                                                            └─► middle ─► tail
 *
 * Checked at every moment: two servers that are at the same offset of the same stream hold the same data. And
 * at the end, when all is well again: everybody holds the same, and of each writer's keys at least what was
 * acknowledged, where that was promised. */
#ifndef TORC_TESTS_SIM_REPLICATION_WORLD_H
#define TORC_TESTS_SIM_REPLICATION_WORLD_H

#include "common/io/io_stream.h"
#include "tests/sim/machine.h"
#include "tests/sim/seeds.h"

#define NODES        4
#define PLACES       (NODES + 1) /* of the network: the last one is the writers' */
#define WRITERS      3
#define TRANSACTIONS 2 /* the writer that writes two keys at once */
#define EVENTS       12

struct writer {
    struct world *world;
    struct io_stream stream;
    struct buf out, in;
    int number, next, acked; /* what it writes next; the highest that it was told to be done */
    bool open, up, busy, leaving;
};

struct world {
    struct rng rng;
    struct sim_world *sim;
    struct io *io; /* of the writers */
    struct machine nodes[NODES];
    struct writer writers[WRITERS];
    int leader, middle, tail; /* tail: follows the middle one, the others the leader; -1: nobody */
    unsigned acks;            /* writes are told once so many replicas have them */
    bool quiet;               /* no more load */
    int compared;
    char failure[FAILURE_MAX];
};

/* All is well, and writers write. A seed is a world, its servers' chances included. */
struct world *world_begin(uint64_t seed, unsigned acks);
/* Something happens to somebody, again and again. */
void world_suffer(struct world *w);
/* All come to rest, and are compared. What was wrong, if something was, goes to `failure` (of FAILURE_MAX
 * bytes).
 */
void world_end(struct world *w, char *failure);

void world_run(struct world *w, int64_t us);
struct repl *world_repl(struct world *w, int node);
int world_followed(const struct world *w, int node); /* by that one */

#endif
