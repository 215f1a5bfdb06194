/* The ownership checker: no slot ever has two owners that take writes.
 *
 * One probe per server writes to every range of slots, again and again, and ignores redirections. The checker
 * judges only by the replies and by the operator's list of each range's successive owners (operator.h). Once
 * an owner has acknowledged a write, an earlier owner must not acknowledge any write that was sent
 * afterwards.
 *
 * After recovery, each range must be served by its owner's primary and by the proxy, and every other server
 * must redirect to that primary. */
#ifndef TORC_TESTS_SIM_FAILOVER_SLOT_OWNERS_H
#define TORC_TESTS_SIM_FAILOVER_SLOT_OWNERS_H

#include "tests/sim/failover/checker.h"

extern const struct checker slot_owners_checker;

#endif
