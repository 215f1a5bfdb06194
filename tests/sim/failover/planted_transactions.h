/* The bugs of planted.h that concern transactions across shards are in planted_transactions.c, and so is this
 * fault. */
#ifndef TORC_TESTS_SIM_FAILOVER_PLANTED_TRANSACTIONS_H
#define TORC_TESTS_SIM_FAILOVER_PLANTED_TRANSACTIONS_H

#include "tests/sim/machine.h"

/* Not a bug: as after a stale DNS answer, each new link between primaries leads to this server if it is meant
 * for the one with that port. NULL ends that. */
void planted_misdirect_links(const struct machine *to, int instead_of_port);

#endif
