/* Reads the facts about the job queues from the servers' INFO, and applies queue_rules.h to the record. */
#ifndef TORC_SENTINEL_QUEUE_KEEPER_H
#define TORC_SENTINEL_QUEUE_KEEPER_H

#include "sentinel/clients/client.h"
#include "sentinel/colocation/measurement.h"

/* `may_move`: no plan, change of pins or pause is in the way. */
bool queue_keeper_is_due(const struct measurement *m, const struct clients *clients, bool may_move);
/* Takes one step in `r`, which equals the controller's record. Returns false if none is due or possible. */
bool queue_keeper_step(const struct measurement *m, const struct clients *clients, bool may_move,
                       struct record *r, struct buf *why);
/* Begins to add the pin before the only shard gives slots away, unless queue_rules.h forbids that. */
bool queue_keeper_pin_early(const struct measurement *m, const struct clients *clients, unsigned queue,
                            struct record *r, struct buf *why);

#endif
