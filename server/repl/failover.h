/* The FAILOVER command: a primary hands its role to a replica without losing a write. */
#ifndef TORC_REPL_FAILOVER_H
#define TORC_REPL_FAILOVER_H

#include "server/repl/core/membership.h"
#include "server/repl/replica/uplink.h"

enum failover_state { FAILOVER_NONE, FAILOVER_WAITING, FAILOVER_IN_PROGRESS };

struct failover_parts {
    struct logger *log;
    struct exec *exec;
    struct keyspace *keyspace;
    const struct repl_stream *stream;
    struct replicas *replicas;
    struct uplink *uplink;
    const struct repl_membership *membership;
    bool clustered;
    /* Makes this server a replica of host:port, or a primary if `host` is NULL. */
    void (*follow)(void *owner, const char *host, int port);
    void *owner;
};

struct failover {
    struct failover_parts parts; /* all borrowed */
    enum failover_state state;
    char *host; /* the target, owned; NULL: the first replica that catches up */
    int port;
    bool forced;
    int64_t until_ms; /* deadline; 0: none */
};

/* Call at the end of each turn while a failover is in progress. */
void failover_turn(struct failover *f);
void failover_abort(struct failover *f, const char *why);
void failover_deinit(struct failover *f);
const char *failover_state_name(enum failover_state state); /* INFO's master_failover_state */

/* FAILOVER. Its module is the struct failover. */
extern const struct command_binding failover_bindings[];

#endif
