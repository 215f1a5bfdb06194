/* Lost folders, and the limits within which a deployment must survive them without an operator.
 *
 *      a shard         one server's folder, and no crash of another server, until the shard is whole again
 *      the sentinels   one folder at any time; more only while every server has its own, for the rebuild
 *
 * An empty sentinel that finds its configured server empty, and hears no other sentinel, must take that for a
 * new deployment. So those two folders are lost together only while the network works.
 *
 * Random faults ask before they destroy anything. Scenarios may go further. */
#ifndef TORC_TESTS_SIM_FAILOVER_LOSSES_H
#define TORC_TESTS_SIM_FAILOVER_LOSSES_H

#include "tests/sim/failover/world.h"

/* Whether each of its servers runs, has all its data, and counts in every sentinel's record. */
bool losses_shard_is_whole(const struct world *w, int shard);
/* Clears the entries of w->losses that the deployment has made up for. */
void losses_update(struct world *w);
/* Whether any folder is lost and not replaced yet. */
bool losses_are_open(const struct world *w);

bool losses_allow_crash(const struct world *w, int shard);
bool losses_allow_server_wipe(const struct world *w, int server);
bool losses_allow_sentinel_wipes(const struct world *w, int count);

#endif
