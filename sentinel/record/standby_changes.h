/* The changes of the record that concern the standby site. Like those of changes.h, each one that returns
 * false has appended the reason and left the record as it was. */
#ifndef TORC_SENTINEL_RECORD_STANDBY_CHANGES_H
#define TORC_SENTINEL_RECORD_STANDBY_CHANGES_H

#include "common/sites/standby.h"

/* Makes `site` the standby, and the other site's sentinels the voters. If the other site was the standby,
 * this begins a switch. With "" there is no standby any more, and its sentinels ask to join the voters. */
bool record_set_standby(struct record *r, const char *site, struct buf *why);

/* Whether record_settle_marks has a step to take. */
bool record_marks_are_due(const struct record *r, const struct record_group *g, uint64_t epoch,
                          uint64_t version);
/* Moves the members' marks one step towards standby_wants_mark. The primary has reported `version` in
 * `epoch`. */
bool record_settle_marks(struct record *r, const char *group, uint64_t epoch, uint64_t version,
                         struct buf *why);

/* Lists a sentinel of the standby site, in place of any with its id or its address. */
bool record_add_standby_sentinel(struct record *r, const struct record_sentinel *s, struct buf *why);
/* Keeps the sentinels of the standby site as non-voters and drops the others, as part of a rebuild. One at
 * the address of `voter` is dropped too. */
void record_keep_standby_sentinels(struct record *r, const struct record_sentinel *voter);

#endif
