/* Decides whether a group that no record has may start afresh from its primary. A primary that has lost its
 * folder looks like a new one, and a new group on it would abandon the data that its replicas still have. */
#ifndef TORC_SENTINEL_FIRST_START_H
#define TORC_SENTINEL_FIRST_START_H

#include "sentinel/watch/server.h"

/* Returns true if the group of the primary `s` must not start now. Then, unless `why` is NULL, appends the
 * reason to it as a sentence. `torc-ctl create` overrides every reason. */
bool first_start_is_held(const struct server *s, struct buf *why);

#endif
