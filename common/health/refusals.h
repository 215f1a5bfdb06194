/* The states in which a running primary refuses some of its clients, read from its INFO. The sentinels'
 * health check, the live view of a single server and that server's metrics all use this one list. */
#ifndef TORC_COMMON_HEALTH_REFUSALS_H
#define TORC_COMMON_HEALTH_REFUSALS_H

#include "common/health/findings.h"

/* Adds a finding of the kind FINDING_NOT_SERVING for each such state. `title` names the server at the start
 * of a sentence. `group` may be NULL. */
void refusals_find(struct slice info, const char *title, const char *group, struct findings *out);
/* The same for a replica that is to be promoted. write_needs.h says whether it would have enough replicas. */
void refusals_find_as_primary(struct slice info, const char *title, const char *group, struct findings *out);
/* Whether a finding, also of an earlier release's sentinel, is that of a primary whose memory is full. */
bool refusals_says_full(const struct finding *f);

#endif
