/* The faults of a world with two sites (world_create_with_standby). Each site has three of the shard's six
 * servers and three sentinels. The clients and the proxy reach both. */
#ifndef TORC_TESTS_SIM_FAILOVER_STANDBY_H
#define TORC_TESTS_SIM_FAILOVER_STANDBY_H

#include "tests/sim/failover/world.h"

/* Runs until the condition holds. Fails the world with `otherwise` if that takes long. */
bool standby_await(struct world *w, bool (*holds)(struct world *, int site), int site, const char *otherwise);
/* Names the second site as the standby, and waits until that is in force. */
void standby_begin(struct world *w);
/* Waits until one site has the votes and the primary, and the other stands by. Fails the world otherwise. */
void standby_await_roles(struct world *w);
/* Ends all faults. If the sentinels then report that the standby has newer data, forces a failover. */
void standby_heal(struct world *w);

/* These are rows of the table in faults.c. Only the last one uses `server`, to pick a site. */
void standby_switch(struct world *w, int server);
void standby_cut_sites(struct world *w, int server);
/* The standby is lost, and the main site must then get over a crash and the loss of its register. */
void standby_lose(struct world *w, int server);
/* The main site is lost or cut off, the standby takes over, and the old site returns. */
void standby_take_over(struct world *w, int server);
void standby_wipe_sentinels(struct world *w, int server);

#endif
