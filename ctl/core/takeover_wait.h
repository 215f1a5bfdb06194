/* Asks a sentinel which servers are ready to take over (common/health/takeover.h), and waits with progress
 * for those that load, sync or build indexes. In all functions, a `group` of NULL means all groups. */
#ifndef TORC_CTL_TAKEOVER_WAIT_H
#define TORC_CTL_TAKEOVER_WAIT_H

#include "ctl/core/ctl.h"
#include "ctl/core/takeover_progress.h"
#include "ctl/core/view.h"
#include "ctl/core/wait.h"

#define TAKEOVER_STALL_MS 600000 /* the limit for work that makes no progress */
#define TAKEOVER_SAY_MS   5000   /* between two lines of progress */

/* Does view_fetch and view_check, and adds each member's readiness, as takeover_from judges it. Call
 * view_deinit either way. */
bool takeover_observe(struct view *v, struct ctl_link *l, const char *group);
/* For one look of a CTL_WAIT, with such a view. Returns whether a server is on its way to being ready, and
 * shows how far it is. Progress restarts the wait's limit; `seen` is used to detect it.
 */
bool takeover_wait_look(struct ctl *c, struct ctl_wait *w, const struct view *v, const char *group,
                        struct takeover_seen *seen);
/* The same with a new view. */
bool takeover_wait_ask(struct ctl *c, struct ctl_wait *w, const char *group, struct takeover_seen *seen);
/* Returns when no server is on its way any more, or the work has stalled. */
void takeover_wait(struct ctl *c, const char *group);

#endif
