/* `torc-ctl apply`: brings the running deployment to what the deployment file says (README.md). */
#ifndef TORC_CTL_APPLY_H
#define TORC_CTL_APPLY_H

#include "ctl/apply/plan.h"

/* Applies c->deployment, and returns the exit code. */
int apply_run(struct ctl *c, const struct apply_options *options);

#endif
