/* WAIT and WAITAOF: a client blocks until its writes have reached enough replicas or disks. */
#ifndef TORC_REPL_WAIT_H
#define TORC_REPL_WAIT_H

#include "server/exec/exec.h"
#include "server/persist/aof/aof.h"
#include "server/repl/primary/replicas.h"

struct waits_parts {
    struct exec *exec;
    struct keyspace *keyspace;
    const struct aof *aof;
    struct replicas *replicas;
};

struct waits {
    struct waits_parts parts; /* all borrowed */
    struct wait_queue blocked;
    bool acks_changed; /* since the sessions were last checked */
    bool wants_acks;   /* a GETACK is to be sent */
    uint64_t synced;
    bool was_on;
};

void waits_init(struct waits *w, const struct waits_parts *parts);
/* Call at the end of a turn. Replies to the sessions whose condition is now met. */
void waits_turn(struct waits *w);

/* Replies to all waiting sessions with an error. */
void waits_fail_all(struct waits *w, const char *error);

/* WAIT and WAITAOF. Their module is the struct waits. */
extern const struct command_binding wait_bindings[];

#endif
