/* What a data set knows about a pin whose keys are being moved (common/moves/pin_move.h). While it has a
 * mark, its hidden slots may hold copies or originals of those keys, and so count as moving. The journal
 * carries the mark as `PING "torc-pin-move <text>"`, and snapshots as an aux field of that name:
 *
 *      <id of the change> <complete: 0 or 1> <pin>        or 0, which removes the mark */
#ifndef TORC_KEYSPACE_PIN_MARK_H
#define TORC_KEYSPACE_PIN_MARK_H

#include "server/keyspace/state/registry.h"

/* Its owner is the keyspace. */
extern const struct state_kind pin_mark_state;

/* Replaces the keyspace's mark and journals it. The caller ends the unit. */
void pin_mark_write(struct keyspace *ks, const struct pin_mark *mark);

#endif
