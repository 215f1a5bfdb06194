/* Group settings that all sentinels share, such as down-after-milliseconds and quorum. They are stored in
 * the record. A value from the local file or from SENTINEL SET is proposed as soon as the group is
 * recorded; otherwise the record's value replaces the local one. */
#ifndef TORC_SENTINEL_SHARED_SETTINGS_H
#define TORC_SENTINEL_SHARED_SETTINGS_H

#include "sentinel/members/monitored.h"

/* Whether `option` is a shared setting, and this sentinel, at a standby site, cannot change the record. */
bool shared_settings_is_read_only(const struct monitored *mon, struct slice option);
/* Call after `option` was set locally. If it is a shared setting, it is proposed for the record. */
void shared_settings_publish(struct monitored *mon, struct group_settings *g, struct slice option);
/* Call once a second. Proposes again the values whose change failed, for example by a timeout. */
void shared_settings_retry(struct monitored *mon);
/* Call when the record changed. Returns true if that changed a setting of `g`. */
bool shared_settings_apply(struct monitored *mon, struct group_settings *g,
                           const struct record_group *recorded);

#endif
