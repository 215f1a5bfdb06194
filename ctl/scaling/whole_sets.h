/* Keeps the sets of slots that are used together (common/record/colocation.h) whole in an operator's plan. */
#ifndef TORC_CTL_WHOLE_SETS_H
#define TORC_CTL_WHOLE_SETS_H

#include "common/record/record.h"
#include "ctl/scaling/balance.h"

/* Like balance_slots, but a set that is on one shard counts as one slot with the cost of all. */
bool whole_sets_balance(const struct colocation *c, const struct balance_request *request,
                        uint16_t owner[SLOTS_COUNT]);
/* Where `owner` moves a slot of a set, moves the others there too. Adds those to *added. */
void whole_sets_extend(const struct record *r, uint16_t owner[SLOTS_COUNT], struct slot_set *added);
/* Whether the group has the slots of one set, and no others. */
bool whole_sets_fill_group(const struct record *r, unsigned group);

#endif
