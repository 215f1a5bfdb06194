/* What commands need of their keys, so that a coordinator borrows no more than that. */
#ifndef TORC_TRANSACTION_NEEDS_H
#define TORC_TRANSACTION_NEEDS_H

#include "common/commands/across.h"
#include "server/keyspace/keyspace.h"
#include "server/value/entry.h"

/* NULL, or the error for a command that cannot be part of a transaction across shards. */
const char *needs_refusal(const struct command_words *command);

/* The sum of what several commands need of one value. Its type and deadline are always needed. */
struct needs {
    bool whole;
    uint64_t first, last; /* so many elements at the ends of a list or sorted set */
    struct buf names;     /* fields.h: whether a set has these members, or a stream these groups */
};

void needs_add(struct needs *needs, const struct command_words *command, const struct key_use *use);

/* Returns a small value (the caller's) on which those commands do what they would do on `e`. NULL: only `e`
 * itself will do. */
struct entry *needs_excerpt(const struct keyspace *ks, const struct needs *needs, const struct entry *e);

#endif
