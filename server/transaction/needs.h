/* What commands need of their keys, so that a coordinator borrows no more than that. */
#ifndef TORC_TRANSACTION_NEEDS_H
#define TORC_TRANSACTION_NEEDS_H

#include "common/commands/keys.h"
#include "server/keyspace/keyspace.h"
#include "server/value/entry.h"

/* A command with its database. */
struct words {
    const struct command_spec *spec;
    const struct slice *argv;
    int argc, db;
};

/* A key as one command uses it. */
struct key_use {
    int db, arg;
    uint16_t flags; /* enum key_flag */
    bool writes;
};

/* Visits the command's keys, also those that MOVE and COPY name in another database. */
void needs_each_key(const struct keyspace *ks, const struct words *command,
                    void (*visit)(void *owner, const struct key_use *use), void *owner);

/* NULL, or the error for a command that cannot be part of a transaction across shards. */
const char *needs_refusal(const struct words *command);

/* The sum of what several commands need of one value. Its type and deadline are always needed. */
struct needs {
    bool whole;
    uint64_t first, last; /* so many elements at the ends of a list or sorted set */
    struct buf names;     /* fields.h: whether a set has these members, or a stream these groups */
};

void needs_add(struct needs *needs, const struct words *command, const struct key_use *use);
/* Whether the command only pushes to a list. On an excerpt its effect is right, but not its reply. */
bool needs_is_push(const struct command_spec *spec);
/* Whether it moves data from its first key to its second, and is allowed on a server that is full. */
bool needs_is_transfer(const struct command_spec *spec);

/* Returns a small value (the caller's) on which those commands do what they would do on `e`. NULL: only `e`
 * itself will do. */
struct entry *needs_excerpt(const struct keyspace *ks, const struct needs *needs, const struct entry *e);

#endif
