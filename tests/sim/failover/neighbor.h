/* A second deployment, with one sentinel and one server. Its group has the name of our first one. It normally
 * lives on a host of its own, but its processes can move to addresses that ours have left.
 *
 * The checker demands that the two deployments never mix: no process takes the other's record, neither
 * record gains the other's processes, and none of our data reaches the neighbor. */
#ifndef TORC_TESTS_SIM_FAILOVER_NEIGHBOR_H
#define TORC_TESTS_SIM_FAILOVER_NEIGHBOR_H

#include "tests/sim/failover/checker.h"

extern const struct checker neighbor_checker;

/* Starts the second deployment, unless it runs already. That takes simulated time. */
void neighbor_create(struct world *w);
/* These restart one of its processes at the address of ours, which must be stopped. */
void neighbor_take_server_address(struct world *w, int server);
void neighbor_take_sentinel_address(struct world *w, const struct sentinel_host *s);
/* Whether one of its processes listens on this port. Ports are unique across hosts. */
bool neighbor_has_port(const struct world *w, int port);
/* Sends the process on this port, if there is one, back to its own host. */
void neighbor_leave_port(struct world *w, int port);
/* Whether it neither uses one of our addresses nor has one in its record. Otherwise an empty process at that
 * address could rightly join either deployment. */
bool neighbor_is_apart(const struct world *w);

#endif
