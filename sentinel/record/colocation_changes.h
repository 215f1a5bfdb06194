/* The operations that change the record's colocation (common/record/colocation.h). They follow the
 * conventions of changes.h. */
#ifndef TORC_SENTINEL_COLOCATION_CHANGES_H
#define TORC_SENTINEL_COLOCATION_CHANGES_H

#include "common/record/record.h"

/* For so long, no set brings a slot back to a group that it has left. */
#define DEPARTURE_MS (24ull * 3600 * 1000)
/* The reason of an automatic plan that is cancelled through no fault of its own. */
#define COLOCATION_YIELDED "an automatic move gives way to other operations"

/* Turns colocation on, or off if `lapse_s` is 0. Off forgets the sets and cancels an automatic plan. Returns
 * false if the record is so already. */
bool record_set_colocation(struct record *r, uint64_t lapse_s, uint64_t wall_ms);
/* Keeps automatic plans from starting, and cancels one that runs. Returns false if colocation is off. */
bool record_pause_colocation(struct record *r, uint64_t pause_id, uint64_t wall_ms);
/* Returns false if another pause has replaced this one. */
bool record_resume_colocation(struct record *r, uint64_t pause_id);
/* Returns false if no automatic plan is running. */
bool record_cancel_automatic_plan(struct record *r, const char *reason, uint64_t wall_ms);

/* --- parts of a change: the caller raises the version --- */

/* Whether any of the slots has left the group, and is elsewhere now. */
bool departures_bar(const struct record *r, uint16_t group, const struct slot_list *slots);
/* Removes the slots that have left `group` and then another one, and so have come back once already. */
void departures_remove_returned(const struct colocation *c, const char *group, struct slot_set *slots);
/* Notes that the slots leave their owners for `target`. There must be room for one line per owner. */
void departures_add(struct record *r, const struct slot_list *slots, uint16_t target, uint64_t wall_ms);
bool departures_are_due(const struct colocation *c, uint64_t wall_ms);
void departures_expire(struct colocation *c, uint64_t wall_ms);

#endif
