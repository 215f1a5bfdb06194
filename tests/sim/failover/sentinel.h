/* A torc-sentinel in a simulated world. Servers and sentinels share symbol names, so the whole sentinel is
 * linked into one object that exports only these functions. */
#ifndef TORC_TESTS_SIM_FAILOVER_SENTINEL_H
#define TORC_TESTS_SIM_FAILOVER_SENTINEL_H

#include "common/base/buf.h"
#include "common/io/sim.h"
#include <stdint.h>

#define SENTINEL_FIRST_PORT 26379 /* up to 16 sentinels use the ports from here on */

struct sim_sentinel;

/* Starts one at 127.0.0.<host>. `groups` holds the lines of sentinel.conf that name the groups. `disk` is
 * borrowed and keeps the durable state across restarts. */
struct sim_sentinel *sim_sentinel_start(struct sim_world *world, uint64_t seed, unsigned host, int port,
                                        const char *groups, struct buf *disk);
void sim_sentinel_stop(struct sim_sentinel **s, struct sim_world *world);

/* What its record says; 0 for a group that is not recorded yet. */
unsigned sim_sentinel_members(const struct sim_sentinel *s, const char *group);
unsigned sim_sentinel_acks(const struct sim_sentinel *s, const char *group);
unsigned sim_sentinel_count(const struct sim_sentinel *s);         /* of sentinels */
uint64_t sim_sentinel_configuration(const struct sim_sentinel *s); /* the number of their set */

/* These start an operation and return. Only the record shows whether it succeeded. */
void sim_sentinel_set_acks(struct sim_sentinel *s, const char *group, unsigned acks);
void sim_sentinel_join(struct sim_sentinel *s, unsigned peer_host, int peer_port);
void sim_sentinel_remove(struct sim_sentinel *s, const struct sim_sentinel *removed);
void sim_sentinel_planned_failover(struct sim_sentinel *s, const char *group);
void sim_sentinel_force_failover(struct sim_sentinel *s, const char *group);

#endif
