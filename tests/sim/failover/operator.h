/* An operator who assigns slots with SENTINEL SLOTS, the command behind `torc-ctl slots`.
 *
 * The slots are cut into equal ranges. Range n is the home range of shard n, where the data checker keeps
 * that shard's keys. The last shard's home range and the spare ranges behind it can move, so the last shard
 * can be left without any slot.
 *
 * Moves are queued. Each is repeated until a sentinel confirms it, and only one command is ever in flight. So
 * the order in which a range's owners are recorded is known without asking the programs under test. */
#ifndef TORC_TESTS_SIM_FAILOVER_OPERATOR_H
#define TORC_TESTS_SIM_FAILOVER_OPERATOR_H

#include "tests/sim/failover/world.h"

#define SPARE_RANGES 2
#define RANGES_MAX   (SHARDS_MAX + SPARE_RANGES)

/* Queues the first assignment of all ranges. */
void operator_start(struct world *w);
void operator_destroy(struct world *w);

static inline int operator_range_count(const struct world *w) {
    return w->config.shards + SPARE_RANGES;
}
unsigned operator_first_slot(const struct world *w, int range);
/* A hash tag, with its braces, whose slot lies in the range. */
const char *operator_hash_tag(const struct world *w, int range);

/* Gives one movable range to a shard. */
void operator_move_range(struct world *w, int range, int shard);
/* A migration has given the slot of the range's hash tag to this shard. Nothing is sent. */
void operator_note_owner(struct world *w, int range, int shard);
/* Gives all ranges of the last shard to another one, in one command. */
void operator_empty_last_shard(struct world *w, int shard);
void operator_restore_home_ranges(struct world *w);
/* Gives each shard the ranges that it should have already. */
void operator_repeat_assignment(struct world *w);
/* Whether every queued move has been confirmed. */
bool operator_is_idle(const struct world *w);

/* The range's owner number `tenure`, counted from 0 and including a move in flight; -1 past the last one. */
int operator_owner(const struct world *w, int range, unsigned tenure);
int operator_latest_owner(const struct world *w, int range);

#endif
