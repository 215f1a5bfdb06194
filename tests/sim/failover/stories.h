/* What chance brings about too rarely: worlds (seeds.h) in which one thing follows on another. */
#ifndef TORC_TESTS_SIM_FAILOVER_STORIES_H
#define TORC_TESTS_SIM_FAILOVER_STORIES_H

#include "tests/sim/seeds.h"

/* Sentinels do not hear the primary, which serves on. Its replicas refuse it and tell what they have; then
 * one of them restarts, before it hears who leads now. It must not give the old primary its word. */
void story_restart_between(uint64_t seed, int promise, struct world_result *result);
/* One replica has the latest writes, and the other is cut off. Then that one and the primary lose their
 * power, and the disk of neither proves anything. */
void story_crash_together(uint64_t seed, int promise, struct world_result *result);
/* The primary is on the side of one sentinel; clients reach both sides. */
void story_minority(uint64_t seed, int promise, struct world_result *result);
/* The primary is cut off while renewals are still on their slow way to it. */
void story_late_renewals(uint64_t seed, int promise, struct world_result *result);
/* A server follows the primary that no sentinel knows; the members are cut off, and the primary dies. */
void story_stranger(uint64_t seed, int promise, struct world_result *result);
/* Two replicas are to have each write from now on, while one is cut off. Then that one is all there is. */
void story_ask_for_more(uint64_t seed, int promise, struct world_result *result);
/* A record that asks for no acks is held up on its way to the primary. It arrives when a newer one asks for
 * them again, and the primary has lost its replicas. */
void story_late_record(uint64_t seed, int promise, struct world_result *result);
/* Two of the sentinels that renew the primary are others' no more: one was removed, and one knows of new
 * ones. The primary's disk stands still, so it does not learn of that, and those who cannot hear it replace
 * it. */
void story_new_sentinels(uint64_t seed, int promise, struct world_result *result);
/* The primary stands still between its look at the lease and the commands that had come. */
void story_long_turn(uint64_t seed, int promise, struct world_result *result);

#endif
