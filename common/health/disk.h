/* What can be wrong with a server's disk for values (`maxdisk`), read from its INFO. */
#ifndef TORC_COMMON_HEALTH_DISK_H
#define TORC_COMMON_HEALTH_DISK_H

#include "common/health/findings.h"

/* `title` names the server at the start of a sentence. `group` may be NULL. */
void disk_find_problems(struct slice info, const char *title, const char *group, struct findings *out);

#endif
