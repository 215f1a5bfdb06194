/* Real servers, real sentinels and a real proxy in one simulated world, and clients that count (clients.h).
 *
 *      places:  1 2 3 servers   4 5 6 sentinels   7 clients   8 the proxy       between any two a link
 *
 * What must be true: no increment that was acknowledged is lost, and none is made twice; nobody reads less
 * than what somebody had heard before; no primary answers once a later one has. And when all is well again,
 * everybody is answered within PEACE_US, and every server follows, wherever it has moved.
 *
 * Without acks a primary that crashes may take what it acknowledged with it; without leases one that is
 * replaced may go on to answer who reads. The rest holds. */
#ifndef TORC_TESTS_SIM_FAILOVER_WORLD_H
#define TORC_TESTS_SIM_FAILOVER_WORLD_H

#include "common/base/rng.h"
#include "tests/sim/failover/clients.h"
#include "tests/sim/failover/proxy.h"
#include "tests/sim/failover/sentinel.h"
#include "tests/sim/machine.h"
#include "tests/sim/seeds.h"

#define SERVERS       3
#define SENTINELS     3
#define PLACE_CLIENTS (SERVERS + SENTINELS + 1)
#define PLACE_PROXY   (PLACE_CLIENTS + 1)
#define PLACES        PLACE_PROXY

enum world_promise {
    PROMISE_ONE_PRIMARY, /* no acks, but leases */
    PROMISE_ALL,
    PROMISE_WRITES, /* a replica has each write; no leases, so that clocks play no part */
};

struct guardian {
    struct sim_sentinel *sentinel;
    struct buf disk;
    unsigned place;
    int port;
};

struct world {
    struct rng rng;
    struct sim_world *sim;
    struct io *io; /* of the clients */
    struct machine machines[SERVERS];
    struct guardian guardians[SENTINELS];
    uint64_t wiped; /* the configuration of sentinels in which one of them lost its disk last */
    struct sim_proxy *proxy;
    bool proxy_paused;
    struct client clients[CLIENTS];
    unsigned acks;       /* replicas that have what writers are told */
    bool leased;         /* primaries answer only while they are renewed */
    bool careful;        /* nobody crashes, so no write may be lost, though none waits for replicas */
    int64_t patience_us; /* of who looks for the primary by itself */
    bool synced;         /* servers sync before they answer */
    uint64_t epoch;      /* the latest in which anybody was answered */
    uint64_t answers, reads;
    int64_t answered_us, longest_gap_us;
    bool quiet;
    bool forced; /* in the end an operator had to choose, since all had crashed and none could prove its data
                  */
    char failure[FAILURE_MAX];
};

/* All is recorded, and clients are answered. */
struct world *world_begin(uint64_t seed, enum world_promise promise);
void world_run(struct world *w, int64_t us);
int world_primary(const struct world *w); /* -1: nobody leads */
void world_stop(struct world *w, int server, enum machine_end how);
void world_start(struct world *w, int server);
/* Something happens to somebody, again and again, and then nothing any more. */
void world_suffer(struct world *w, int events);
/* What was wrong, if something was, goes to `failure` (of FAILURE_MAX bytes). */
void world_end(struct world *w, char *failure);

/* Only the first trouble is told. */
void world_blame(struct world *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
void world_note_answer(struct world *w);

#endif
