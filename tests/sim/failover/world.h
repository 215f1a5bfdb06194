/* Real servers, sentinels and a proxy in one simulated world, with clients that check them.
 *
 *      hosts:  1 2 3 sentinels   4 all clients   5 the proxy   6 7 8 shard 0   9 10 11 shard 1   …
 *
 * Any two hosts have a link in each direction. A test creates a world, injects faults (faults.h), lets it
 * recover and destroys it. The checkers (checker.h) watch all the time, and the first failure is kept. */
#ifndef TORC_TESTS_SIM_FAILOVER_WORLD_H
#define TORC_TESTS_SIM_FAILOVER_WORLD_H

#include "common/base/list.h"
#include "common/base/rng.h"
#include "tests/sim/failover/proxy.h"
#include "tests/sim/failover/sentinel.h"
#include "tests/sim/machine.h"
#include "tests/sim/seeds.h"

#define SENTINELS     3
#define SHARDS_MAX    3
#define SITE_SIZE     3 /* a site's sentinels, and its servers of one shard */
#define SHARD_SERVERS (SITE_SIZE * world_sites)
#define SERVERS_MAX   (SHARDS_MAX * SITE_SIZE)

extern int world_sites; /* 1, or 2 while a world with a standby exists */

#define HOST_CLIENTS      (SENTINELS + 1)
#define HOST_PROXY        (SENTINELS + 2)
#define HOST_FIRST_SERVER (SENTINELS + 3)

/* The protection that a deployment is configured with, which decides what the checkers may demand. */
enum safeguards {
    LEASES_ONLY,     /* a primary that crashes may lose acknowledged writes */
    ACKS_AND_LEASES, /* every guarantee holds */
    ACKS_ONLY,       /* clocks play no part, but a deposed primary may still answer reads */
};

struct world_config {
    enum safeguards safeguards;
    int shards;      /* 1 to SHARDS_MAX */
    bool cluster;    /* servers have cluster-enabled; required for more than one shard */
    bool migrations; /* slots move with their keys (plans.h), instead of being reassigned */
};

/* A disk that completes its pending work only at random intervals. It recovers when its process ends. */
struct slow_disk {
    int64_t delay_max_us; /* 0: it is not slow */
    int64_t next_us;
};

/* A sentinel's machine. The process comes and goes; the disk and the address stay. */
struct sentinel_host {
    struct sim_sentinel *process; /* NULL while it is stopped */
    struct sentinel_disk disk;
    struct slow_disk slow_disk;
    unsigned host;
    int port;
};

struct world {
    struct world_config config;
    struct rng rng;
    struct sim_world *sim;
    struct machine servers[SERVERS_MAX]; /* shard by shard */
    struct slow_disk slow_disks[SERVERS_MAX];
    bool is_old[SERVERS_MAX]; /* from its next start, the server is of the old release (planted_receipts.h) */
    int server_count;
    struct sentinel_host sentinels[2 * SENTINELS];
    int sentinel_count; /* those of a second site have the hosts after the servers */
    struct sim_proxy *proxy;
    bool proxy_paused;
    unsigned host_count; /* the next number is for the neighbor, or a scenario's own machine */
    int64_t cut_us[SIM_MACHINES][SIM_MACHINES]; /* when the link was cut; 0: it works */
    uint64_t deployment;                        /* its id */

    unsigned acks;     /* replicas that have a write before it is acknowledged */
    bool leases;       /* primary-needs-lease */
    bool fsync_always; /* otherwise everysec */
    bool no_crashes;   /* set by a scenario: no write may be lost, even without acks */
    bool no_errors;    /* set by a scenario: the proxy must answer every write of a moving slot */
    bool keeps_values; /* set by a scenario: writes may be lost, but not the keys that have moved */
    unsigned crashes[SHARDS_MAX]; /* of servers, since the world began */
    bool register_lost;           /* most sentinels have lost their folders at some time */
    /* What the deployment has not made up for yet (losses.h). */
    struct {
        bool crashed[SHARDS_MAX], wiped[SERVERS_MAX];
        int sentinels;
    } losses;

    struct io *client_io;
    struct link clients;                     /* of struct client */
    int64_t client_timeout_us;               /* for direct connections to servers */
    bool stopping;                           /* clients send nothing more */
    struct operator_client *operator_client; /* owned; NULL without cluster mode */
    struct counters *counters;               /* owned */
    struct slot_owners *slot_owners;         /* owned; NULL without cluster mode */
    struct plans *plans;                     /* owned; NULL without migrations */
    struct transfers *transfers;             /* owned; NULL until transfers_begin */
    struct pipelines *pipelines;             /* owned; NULL until pipelines_begin */
    struct health *health;                   /* owned */
    struct neighbor *neighbor;               /* owned; NULL until it is needed */

    int64_t last_ack_us, longest_gap_us; /* of acknowledged increments */
    char failure[FAILURE_MAX];
};

/* Returns once the deployment is recorded and all clients are being answered. */
struct world *world_create(uint64_t seed, struct world_config config);
/* The same with servers of the old release. */
struct world *world_create_old(uint64_t seed, struct world_config config);
/* The same with one shard at two sites (standby.h). */
struct world *world_create_with_standby(uint64_t seed, enum safeguards safeguards);
/* Three shards without acks. The last sentinel and each shard's last server are at the second site. */
struct world *world_create_with_small_standby(uint64_t seed);
const char *world_site_name(int site);
void world_run(struct world *w, int64_t us);
/* Ends all faults, waits until every checker has seen full service without an operator's help, and runs the
 * final checks. */
void world_recover(struct world *w);
/* Copies the first failure, or "", to `failure` (FAILURE_MAX bytes). */
void world_destroy(struct world *w, char *failure);

/* Notes a failure. Only the first one is kept. */
void world_fail(struct world *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Prints a line among the programs' logs if TORC_TEST_LOG is set. */
void world_log(const struct world *w, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* --- servers, by their index in w->servers --- */

static inline int world_shard_of(int server) {
    return server / SHARD_SERVERS;
}
/* The next server of the same shard, in a circle. */
static inline int world_next_in_shard(int server) {
    return world_shard_of(server) * SHARD_SERVERS + (server + 1) % SHARD_SERVERS;
}
const char *world_group_name(int shard);
/* The shard's primary of the highest epoch; -1 if it has none. */
int world_primary(const struct world *w, int shard);
/* Whether it has lost its folder and runs without `sentinel-managed`, so that it would serve an empty data
 * set. */
bool world_server_is_unprotected(const struct world *w, int server);

/* --- processes and links; each call does nothing if the state is already as asked --- */

void world_start_server(struct world *w, int server);
void world_stop_server(struct world *w, int server, enum machine_end how);
void world_pause_server(struct world *w, int server, bool paused);
void world_start_sentinel(struct world *w, struct sentinel_host *s);
void world_stop_sentinel(struct world *w, struct sentinel_host *s);
/* Stops it, and empties its folder. */
void world_wipe_sentinel(struct world *w, struct sentinel_host *s);
void world_slow_server_disk(struct world *w, int server, int64_t delay_max_us);
void world_slow_sentinel_disk(struct world *w, struct sentinel_host *s, int64_t delay_max_us);
void world_start_proxy(struct world *w);
void world_stop_proxy(struct world *w);
void world_pause_proxy(struct world *w, bool paused);
void world_cut(struct world *w, unsigned from, unsigned to); /* in this direction only */
void world_restore_link(struct world *w, unsigned from, unsigned to);
void world_cut_both(struct world *w, unsigned a, unsigned b);
void world_cut_shard_from_sentinels(struct world *w, int shard);
/* Restores all links and disks, resumes the proxy and starts every stopped process. Paused servers stay
 * paused. */
void world_heal(struct world *w);

#endif
