/* The data checker: clients increment keys of their own and know which values they must get.
 *
 *      direct writer ─► INCRBY <key> <step> ─► the server of its shard that answers as a primary
 *      proxy writer  ─► the same, pipelined ─► the proxy
 *      reader        ─► GETEX <key of the shard's first writer> PERSIST ─► one server; only a primary answers
 *
 * No acknowledged increment is lost and none runs twice; a read returns at least what was acknowledged before
 * it was sent; and no primary answers after one of a later epoch has. Without acks, increments may be lost;
 * without leases, reads may be stale.
 *
 * Each writer has its own step, so a reply that belongs to another client is recognised. An error means that
 * the command did not run, unless it says otherwise. After an increment with an unknown outcome the writer
 * takes a new key, so that the next value is always known.
 *
 * Keys lie in their shard's home range (operator.h). They stay behind when slots move, so proxy writers avoid
 * the shard that gives its home range away. Direct writers wait until it returns. */
#ifndef TORC_TESTS_SIM_FAILOVER_COUNTERS_H
#define TORC_TESTS_SIM_FAILOVER_COUNTERS_H

#include "tests/sim/failover/checker.h"

extern const struct checker counters_checker;

/* Whether a direct writer is waiting for a reply from this server. */
bool counters_write_is_pending(const struct world *w, int server);
/* Before a takeover by `count` servers from `first`: increments that none of them has may be lost. */
void counters_expect_only(struct world *w, int first, int count);

#endif
