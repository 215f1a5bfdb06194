/* Finds out whether a change of slots would hide keys, which stay on their server when their slot leaves it.
 */
#ifndef TORC_CTL_SLOTS_H
#define TORC_CTL_SLOTS_H

#include "common/record/record.h"
#include "ctl/core/ctl.h"

/* Asks the primary of each group that would lose slots if `group` were given `ranges`. Appends a line to
 * *risks for each one that has keys in them or cannot be asked. `sentinel` lends its TLS options. An invalid
 * change has no risks, because the sentinels reject it. */
void ctl_slots_find_risks(const struct ctl_link *sentinel, const struct resp_credentials *login,
                          struct slice record, const char *group, const char *ranges, struct buf *risks);

/* Adds the slots in which the server has keys, hidden ones too. On failure, calls ctl_error. */
bool ctl_slots_with_keys(struct ctl *c, const char *address, struct slot_set *slots);

#endif
