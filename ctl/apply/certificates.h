/* A relative path of a certificate begins at the deployment file's folder, which may differ on each machine.
 */
#ifndef TORC_CTL_APPLY_CERTIFICATES_H
#define TORC_CTL_APPLY_CERTIFICATES_H

#include "ctl/apply/plan.h"

/* Gives such paths among the rendered options the values that they have on the machine of `p`. `label` is
 * that of its configuration, and a->link is connected to it. */
void certificates_locate(struct apply *a, const struct layout_process *p, struct slice label,
                         struct deployment_options *options);

#endif
