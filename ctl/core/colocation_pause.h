/* Keeps automatic moves (common/record/colocation.h) out of the way of an operator's command. */
#ifndef TORC_CTL_COLOCATION_PAUSE_H
#define TORC_CTL_COLOCATION_PAUSE_H

#include "ctl/core/ctl.h"

/* Returns when no automatic move runs. None starts for half a minute, or until ctl_resume_colocation. A dry
 * run only waits. Failures are left to the command, which meets them too. c->link must be connected. */
void ctl_pause_colocation(struct ctl *c);
/* For long work: extends a pause that is in force. It does not wait, and may be called often. */
void ctl_renew_colocation_pause(struct ctl *c);
void ctl_resume_colocation(struct ctl *c);

#endif
