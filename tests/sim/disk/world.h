/* A simulated server whose data is several times its room in memory, with clients, a replica and a model.
 *
 *      clients ─► primary ─► replica          both with small segments, and disks that are slow or bad
 *         ▲          │ the order in which it ran the requests, and their times
 *         │          ▼
 *         └─────── model                      a server without a disk, which gives the expected replies
 *
 * A reply must equal the model's. It may be IOERR only just after a read has met a fault, and OOM only while
 * the disk is full or fails; the request must then have had no effect. */
#ifndef TORC_TESTS_SIM_DISK_WORLD_H
#define TORC_TESTS_SIM_DISK_WORLD_H

#include "tests/sim/disk/workload.h"
#include "tests/sim/machine.h"
#include "tests/sim/seeds.h"

#define CLIENTS 6 /* at a time, besides the operator */

enum disk_kind {
    DISK_SOUND, /* it may be slow */
    DISK_BAD,   /* reads and writes also fail, and bytes are damaged */
    DISK_SMALL, /* the data does not fit, and writes fail */
};

struct world {
    struct rng rng;
    struct sim_world *sim;
    enum disk_kind kind;
    struct machine primary, replica, model, reader; /* the last one loads snapshots */
    struct clients *clients;
    uint64_t segment_bytes, maxdisk, maxmemory;
    uint64_t file_bytes_max; /* above maxdisk while the file shrinks */
    int64_t full_us;         /* when the disk was last without room */
    int64_t synced_bytes;    /* the least that the replica has used since its last load */
    const char *policy;
    bool spills_all;
    struct workload workload;
    char failure[FAILURE_MAX];
};

/* Runs a whole world, as a seeds_world whose variant is a disk_kind. */
void world_run_seed(uint64_t seed, int kind, struct world_result *result);
uint64_t world_trace_of(uint64_t seed, enum disk_kind kind);

/* Keeps the first failure. */
__attribute__((format(printf, 2, 3))) void world_fail(struct world *w, const char *format, ...);
/* Whether the state of the primary's disk is a reason for an error with this code. */
bool world_excuses(const struct world *w, const char *code);

#endif
