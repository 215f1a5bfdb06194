/* Chooses the slots that a filling shard gives to one with room. It does no I/O. */
#ifndef TORC_SENTINEL_RELIEF_H
#define TORC_SENTINEL_RELIEF_H

#include "sentinel/colocation/placement.h"

#define RELIEF_SLOTS_MAX 4096 /* no relief begins once so many slots have moved within a day */

/* The group that should take slots from `source`. SLOT_MAP_NONE if that needs no relief, or cannot get any.
 */
uint16_t relief_target(const struct record *r, const struct shard_facts *shards, uint16_t source);
/* The slots that should move to that group; none if no move is worthwhile. */
struct slot_list relief_choose(const struct record *r, const struct placement_facts *facts, uint16_t source,
                               uint16_t target);

#endif
