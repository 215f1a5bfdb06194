/* What the files of this folder ask of persist.c. */
#ifndef TORC_PERSIST_PERSIST_INT_H
#define TORC_PERSIST_PERSIST_INT_H

#include "server/persist/persist.h"

/* Whether a snapshot that somebody asked for is under way or about to begin. */
bool persist_is_saving(const struct persist *p);
/* Begins a snapshot as soon as it can; `waits` (NULL: nobody) is answered when it is done. */
void persist_want(struct persist *p, enum persist_task task, struct call *waits);

#endif
