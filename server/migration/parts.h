/* What the files of this folder use of the rest of the server, and how they slice their work. */
#ifndef TORC_MIGRATION_PARTS_H
#define TORC_MIGRATION_PARTS_H

#include "common/base/clock.h"
#include "server/guard/guard.h"

/* All borrowed. */
struct migration_parts {
    struct io *io;
    struct logger *log;
    struct keyspace *keyspace;
    struct exec *exec;
    struct persist *persist;
    struct aof *aof;
    struct repl *repl;
    struct cluster *cluster;
    struct guard *guard;
    struct resp_pool *pool;
    struct tls_options *tls;
    /* The user and password with which this server logs in to others; either may be empty. */
    void (*credentials)(void *owner, const char **user, struct slice *password);
    void *owner;
    bool measured; /* false in a simulation, where no time passes within a turn */
};

/* A share of one turn: a time, or in a simulation a number of steps. */
struct budget {
    uint64_t until_cycles;
    int64_t steps;
};

static inline struct budget budget_of(const struct migration_parts *parts, int64_t us) {
    if (!parts->measured) return (struct budget){.steps = us / 16};
    return (struct budget){.until_cycles = clock_cycles() + (uint64_t)((double)us * clock_cycles_per_us())};
}

/* Whether another step may be taken. */
static inline bool budget_allows(struct budget *b) {
    return b->until_cycles ? clock_cycles() < b->until_cycles : b->steps-- > 0;
}

#endif
