/* Functions that the files of server/shared share with each other. */
#ifndef TORC_SHARED_SHARED_INT_H
#define TORC_SHARED_SHARED_INT_H

#include "server/shared/shared.h"

/* --- shared.c --- */
/* Applies the entries that are new, or that failed before. */
void shared_apply(struct shared *sh);
/* Stores the value, and tells the sentinels when it is on the disk. */
void shared_save(struct shared *sh);
/* The first shared option whose value in this server is a different one, or NULL. */
const struct shared_entry *shared_differing_option(const struct shared *sh);

/* --- waiters.c --- */
/* Blocks the session. It gets `reply` (taken) once the change has reached the other members. */
void shared_waiters_add(struct shared *sh, struct call *call, struct buf *reply);
void shared_waiters_answer(struct shared *sh);

/* The name of the option if a deployment file can divide it among a machine's servers, or else NULL. */
const char *shared_divisible_option(struct slice name);

#endif
