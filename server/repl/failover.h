/* FAILOVER: this primary hands its role to a replica, and no write is lost.
 *
 *      FAILOVER ─► WAITS: writes pause, until the chosen replica has everything, or the time is over
 *               └► HANDS_OVER: we follow it, and ask it to lead (PSYNC … FAILOVER) ─► it does: done
 *                                                                                └─► it will not: we lead on */
#ifndef TORC_REPL_FAILOVER_H
#define TORC_REPL_FAILOVER_H

#include "server/repl/membership.h"
#include "server/repl/uplink.h"

enum failover_state { FAILOVER_NONE, FAILOVER_WAITS, FAILOVER_HANDS_OVER };

struct failover_parts {
    struct logger *log;
    struct exec *exec;
    struct keyspace *keyspace;
    const struct repl_stream *stream;
    struct replicas *replicas;
    struct uplink *uplink;
    const struct repl_membership *membership;
    bool clustered;
    /* Follows that server, or nobody. */
    void (*follow)(void *owner, const char *host, int port);
    void *owner;
};

struct failover {
    struct failover_parts parts; /* all borrowed */
    enum failover_state state;
    char *host; /* owned; NULL: whoever is there first */
    int port;
    bool forced;
    int64_t until_ms; /* 0: however long it takes */
};

/* At the end of a turn while it is under way. */
void failover_turn(struct failover *f);
void failover_abort(struct failover *f, const char *why);
void failover_deinit(struct failover *f);
const char *failover_state_name(enum failover_state state); /* as INFO calls it */

/* FAILOVER; module: the failover. */
extern const struct command_binding failover_bindings[];

#endif
