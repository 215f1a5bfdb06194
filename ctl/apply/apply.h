/* `torc-ctl apply`: brings the running deployment to what the deployment file says (README.md). */
#ifndef TORC_CTL_APPLY_H
#define TORC_CTL_APPLY_H

#include "ctl/apply/plan.h"

/* Applies c->deployment, and returns the exit code. */
int apply_file(struct ctl *c, const struct apply_options *options);

/* Only compares: fills the steps, obstacles and notices of `a`. Returns false after ctl_error. Call
 * apply_close either way. */
bool apply_open(struct apply *a, struct ctl *c, const struct apply_options *options);
void apply_close(struct apply *a);

#endif
