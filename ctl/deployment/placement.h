/* A file may ask for a placement that does not survive every loss, such as two zones. That is its author's
 * choice. */
#ifndef TORC_CTL_DEPLOYMENT_PLACEMENT_H
#define TORC_CTL_DEPLOYMENT_PLACEMENT_H

#include "ctl/core/view.h"
#include "ctl/deployment/file.h"

/* Turns the view's findings about placement into notices, if all that they depend on is as the file has it.
 */
void placement_accept(const struct deployment *d, struct view *v);

#endif
