/* Commands that give the loop back before they are done: KEYS over many keys.
 *
 * The handler starts a task instead of replying; its session counts as blocked until the task's last step has
 * replied. The loop runs steps between turns of requests, one task after the other. */
#ifndef TORC_KEYSPACE_TASK_H
#define TORC_KEYSPACE_TASK_H

#include "common/base/working_memory.h"
#include "server/keyspace/request/call.h"
#include <stdbool.h>

struct keyspace;

/* Gathers the time and the output of a task's steps, for the statistics of its command. */
struct task_meter {
    uint64_t cycles;
    size_t reply_bytes;
    void (*ended)(struct task_meter *meter); /* after the reply, or when the task is cancelled */
};

struct task {
    struct task_meter *meter; /* set by dispatch; may be NULL */
    struct session *session;
    struct working_share memory; /* the task releases it before it frees itself */
    bool has_effects;            /* otherwise it is restartable (wait.h) */
    /* A piece of work of well under a millisecond; true when done: it has replied and must free itself. */
    bool (*step)(struct task *task, struct keyspace *ks);
    /* The wait was cancelled: free without replying. */
    void (*cancel)(struct task *task, struct keyspace *ks);
    /* Optional: frees what it has read, for an older task. It begins again in its next step. */
    void (*restart)(struct task *task, struct keyspace *ks);
};

/* Takes the task; the session is blocked from now on. */
void task_start(struct keyspace *ks, struct task *task, struct session *s);
/* The same for the rest of a command, which is counted when the task ends. */
void task_take_over(struct call *call, struct task *task);
/* A task that fits alone must not fail for the memory of later ones. True: these were restarted. */
bool task_make_room(struct keyspace *ks, struct task *task, size_t more);
/* Runs one step of the task that waits longest; false if no task can go on. */
bool task_step(struct keyspace *ks);

#endif
