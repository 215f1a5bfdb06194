/* Keeps an undo log (trial.h), and runs it if the trial has failed. */
#ifndef TORC_KEYSPACE_UNDO_H
#define TORC_KEYSPACE_UNDO_H

#include "server/keyspace/request/trial.h"

/* Both are called inside a write unit, between commands. The end returns false if it has undone the trial. */
void undo_begin(struct keyspace *ks, struct trial *t);
bool undo_end(struct keyspace *ks);

#endif
