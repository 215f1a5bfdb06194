/* Settings that all sentinels share: for how long a server may be silent, how many sentinels must agree. They
 * are in the record. What a file or SENTINEL SET says here goes there as soon as the group is there, and what
 * the record says is taken over. */
#ifndef TORC_SENTINEL_SHARED_SETTINGS_H
#define TORC_SENTINEL_SHARED_SETTINGS_H

#include "sentinel/members/monitored.h"

/* An option was set here: if it is one of these, the record is to follow. */
void shared_settings_publish(struct monitored *mon, struct group_settings *g, struct slice option);
/* The record changed. True: so did settings of `g`. */
bool shared_settings_apply(struct monitored *mon, struct group_settings *g,
                           const struct record_group *recorded);

#endif
