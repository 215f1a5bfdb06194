/* Compaction rules. A rule aggregates the samples of its open bucket as they come, and writes the result to
 * its destination when a later bucket begins. A late sample or a deletion has its bucket computed again.
 *
 * These functions open other keys, so references to keys die. A struct series stays where it is. */
#ifndef TORC_TYPES_TIMESERIES_RULES_H
#define TORC_TYPES_TIMESERIES_RULES_H

#include "server/types/timeseries/commands/arguments.h"

/* A series with its key. */
struct ts_key {
    struct slice name;
    struct series *series;
};

/* Whether a rule between these keys survives every slot move. Otherwise the error was replied. */
bool rules_check_slots(struct call *call, struct slice source, struct slice destination);
/* The same for all rules of a series that is about to change. */
bool rules_check_all_slots(struct call *call, struct ts_key source);
void rules_link(struct ts_key source, struct ts_key destination, enum ts_aggregator kind,
                struct ts_grid grid);

bool rules_is_live(const struct database *db, struct slice source, const struct ts_rule *rule);
/* The live rule that writes to this series, or NULL. */
const struct ts_rule *rules_writing_to(const struct database *db, struct ts_key destination);
/* For LATEST: the value so far of that rule's open bucket. False if there is none. */
bool rules_open_sample(const struct database *db, const struct entry *e, struct ts_sample *out);

/* Each of these follows a change of the source. */
void rules_appended(struct call *call, struct ts_key source);
void rules_replaced(struct call *call, struct ts_key source, int64_t time);
void rules_deleted(struct call *call, struct ts_key source, struct ts_bucket deleted, int64_t last_before);

/* See struct type_commands. */
bool rules_before_rename(struct call *call, struct entry *e, struct slice name);

#endif
