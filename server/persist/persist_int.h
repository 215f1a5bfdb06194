/* What the files of this folder share. */
#ifndef TORC_PERSIST_PERSIST_INT_H
#define TORC_PERSIST_PERSIST_INT_H

#include "server/persist/persist.h"

#define SAVE_RETRY_US 5000000 /* after a BGSAVE that failed */

/* Whether a snapshot that somebody asked for is under way or about to begin. */
bool persist_is_saving(const struct persist *p);
/* Begins a snapshot as soon as it can; `waits` (NULL: nobody) is answered when it is done. */
void persist_want(struct persist *p, enum persist_task task, struct call *waits);

/* --- save_points.c --- */
void save_points_tick(struct persist *p);
/* Whether a snapshot is due now. Logs the reason. */
bool save_points_are_due(struct persist *p);

#endif
