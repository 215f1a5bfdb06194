/* Shows the progress of a plan that the sentinels carry out. */
#ifndef TORC_CTL_FOLLOW_H
#define TORC_CTL_FOLLOW_H

#include "ctl/core/ctl.h"
#include "ctl/core/plan_status.h"
#include "ctl/scaling/usage.h"

/* Follows the plan that `p` describes until it has ended, through another sentinel if one fails, and leaves
 * its last state in `p`. Returns false, after ctl_error, if it loses sight of the plan. `usage` has the sizes
 * of its slots; with NULL they are taken to be equal. */
bool follow_plan(struct ctl *c, struct plan_status *p, const struct slot_usage *usage);
/* Prints the state of a plan that has ended, or that goes on without being followed. */
void follow_report(const struct ctl *c, const struct plan_status *p);
/* Both. Returns false, after ctl_error, unless the plan is done. */
bool follow_to_the_end(struct ctl *c, struct plan_status *p, const struct slot_usage *usage);

#endif
