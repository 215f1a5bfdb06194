/* WAIT and WAITAOF: sessions that want to know when their writes are on so many replicas, or disks.
 *
 *      WAIT ─► parked, and on `sessions` ─► a replica said more, or the disk has more ─► run once more */
#ifndef TORC_REPL_WAIT_H
#define TORC_REPL_WAIT_H

#include "server/exec/exec.h"
#include "server/persist/aof.h"
#include "server/repl/replicas.h"

struct waits_parts {
    struct exec *exec;
    struct keyspace *keyspace;
    const struct aof *aof;
    struct replicas *replicas;
};

struct waits {
    struct waits_parts parts;  /* all borrowed */
    struct session **sessions; /* borrowed, one by one */
    int count, cap;
    bool acks_changed; /* since they were looked at */
    bool asks;         /* replicas are to be asked how far they are */
    uint64_t synced;
    bool was_on;
    struct exec_observer observer;
};

void waits_init(struct waits *w, const struct waits_parts *parts);
void waits_deinit(struct waits *w);
/* At the end of a turn: answers those whose writes are where they want them. */
void waits_turn(struct waits *w);

/* Answers all of them by an error. */
void waits_fail_all(struct waits *w, const char *error);

/* WAIT WAITAOF; module: the waits. */
extern const struct command_binding wait_bindings[];

#endif
