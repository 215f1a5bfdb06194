/* The checker of read-policy fresh. Clients of the proxy increment and read a few counters, in pipelines,
 * scripts and transactions across shards. A counter only grows, so no reply may be below one that its client
 * had before; with fresh-reads-scope proxy, below one that any client had. Half of the clients only read.
 *
 * It needs a world with migrations and acks, whose proxy was started with sim_proxy_fresh_scope. */
#ifndef TORC_TESTS_SIM_FAILOVER_SESSIONS_H
#define TORC_TESTS_SIM_FAILOVER_SESSIONS_H

#include "tests/sim/failover/planted_reads.h"
#include "tests/sim/failover/world.h"

struct sessions;

struct sessions *sessions_begin(struct world *w, bool share_floors);
void sessions_read_only(struct sessions *all); /* from now on */
/* Runs the world until replicas have served some more reads, and fails it if that takes long. */
void sessions_expect_replica_reads(struct sessions *all);
void sessions_destroy(struct sessions **all); /* after world_destroy */

#endif
