/* The running or last plan of slot moves, as torc-ctl fetches and shows it. */
#ifndef TORC_CTL_PLAN_STATUS_H
#define TORC_CTL_PLAN_STATUS_H

#include "common/moves/plan_reply.h"
#include "ctl/core/link.h"

/* Asks the sentinel that `l` is connected to. On failure, returns false and sets l->why. */
bool plan_status_fetch(struct plan_status *p, struct ctl_link *l);
/* Appends the lines that `torc-ctl status` shows. */
void plan_status_print(const struct plan_status *p, struct buf *out);

#endif
