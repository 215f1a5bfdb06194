/* Slots move with their keys while clients write. In a world with `migrations`, this file is both the
 * operator who keeps the sentinels busy with plans, and the checker of the keys that move.
 *
 *      planner ─► SENTINEL MIGRATE START or CANCEL ─► slots of the spare ranges (operator.h) go to another shard
 *      writers ─► INCR, HINCRBY, ZINCRBY on keys all over the spare ranges ─► the proxy, or the owner
 *
 * In a world with transfers (transfers.h), the planner also adds and removes pins between its plans.
 *
 * No acknowledged increment is lost where acks promise so, and none runs twice. After the recovery the
 * running plan must end, and one more must succeed. Then each key is on all servers of its owner, with all
 * its elements, and on no other server. slot_owners.h checks that no slot has two owners meanwhile. */
#ifndef TORC_TESTS_SIM_FAILOVER_PLANS_H
#define TORC_TESTS_SIM_FAILOVER_PLANS_H

#include "tests/sim/failover/checker.h"

extern const struct checker plans_checker;

/* The planner starts one plan after another, none, or a last one that must succeed. */
void plans_begin(struct world *w);
void plans_end(struct world *w);
void plans_run_one(struct world *w);
/* Tells the operator of the owners that moves have given to its ranges. */
void plans_note_owners(struct world *w);
/* One of the hash tags, with its braces, whose slots the plans move. */
const char *plans_hash_tag(const struct world *w, int index);
/* Whether the deployment still promises that no acknowledged write is lost. */
bool plans_must_keep_writes(struct world *w);
/* Makes the planner send SENTINEL MIGRATE CANCEL next. */
void plans_cancel(struct world *w);
/* The shard is about to lose all its data. Only the values of the current move must survive that. */
void plans_expect_loss(struct world *w, int shard);
/* Runs until some sentinel's move has just entered `state`, or for a few seconds if none does. Returns the
 * shard of the move's source or target, or -1. */
int plans_await(struct world *w, enum move_state state, bool source);

#endif
