/* What can be wrong with a server's disk for values (`maxdisk`), read from its INFO. */
#ifndef TORC_COMMON_HEALTH_DISK_H
#define TORC_COMMON_HEALTH_DISK_H

#include "common/health/findings.h"

/* `title` names the server at the start of a sentence. `group` may be NULL. */
void disk_find_problems(struct slice info, const char *title, const char *group, struct findings *out);
/* Adds a finding if the disk of the server's folder hangs, and returns whether it does. `info` may be older
 * than `wait_ms`. */
bool disk_find_hang(int64_t wait_ms, struct slice info, enum finding_kind kind, const char *title,
                    const char *group, struct findings *out);

#endif
