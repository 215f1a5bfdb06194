/* The result of ZUNIONSTORE, ZINTERSTORE or ZDIFFSTORE, computed in steps before the command runs. That is
 * possible for a transaction across shards, whose keys are locked (server/keyspace/request/borrowed.h). */
#ifndef TORC_COMMANDS_ZSET_ALGEBRA_H
#define TORC_COMMANDS_ZSET_ALGEBRA_H

#include "server/keyspace/request/call.h"
#include "server/value/entry.h"

struct zset_algebra;

/* Returns the set or sorted set of the key argv[arg], or NULL. It is asked again in each step, because an
 * entry may move, but the value must stay the same. */
typedef const struct entry *zset_algebra_input(void *owner, int arg);

/* Reads the arguments, which stay borrowed. NULL: they are wrong, and the error was replied. */
struct zset_algebra *zset_algebra_begin(struct call *call, zset_algebra_input *input, void *owner);
/* Returns true at the end. *result is then the caller's; NULL if it is empty. */
bool zset_algebra_step(struct zset_algebra *a, struct entry **result);
void zset_algebra_destroy(struct zset_algebra **a);

#endif
