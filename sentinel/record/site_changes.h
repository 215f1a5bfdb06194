/* Changes of the record's round trips and homes. They follow the conventions of changes.h. */
#ifndef TORC_SENTINEL_SITE_CHANGES_H
#define TORC_SENTINEL_SITE_CHANGES_H

#include "common/sites/sites.h"

/* An entry is never removed, because leases may have been extended by it (control/round_trips.c). One with 0
 * ms may be reused. Returns false if nothing has changed. */
bool record_set_round_trip(struct record *r, const char *from, const char *to, unsigned ms);
/* A site of "" removes the home. Setting a group's home also ends RECORD_HOME_HELD. */
bool record_set_home(struct record *r, const char *group, const struct record_home *home, struct buf *why);
bool record_set_pin_home(struct record *r, const struct record_pin_home *wanted, struct buf *why);

/* Whether the homes of pins allow the change. If not, the reason is appended to *why. */
bool record_may_change_pin(const struct record *r, const struct pin_change *change, struct buf *why);

#endif
