/* A machine's folder may not be where its processes work: `folder` was edited, or a folder was moved or
 * deleted under a running process. Functions that return false have called ctl_error. */
#ifndef TORC_CTL_DEPLOYMENT_FOLDER_CHANGES_H
#define TORC_CTL_DEPLOYMENT_FOLDER_CHANGES_H

#include "ctl/deployment/machine.h"

/* Before a start. Fails if processes run without their folders, or if the latest data is in the former
 * folder. `is_new`: that data is not wanted. */
bool folder_changes_check(struct machine *m, bool is_new);
/* Before a stop. Gives `m` the former folder if processes run there, and gives running processes their
 * deleted folders back, so that they are found and can save. */
bool folder_changes_follow(struct machine *m);

#endif
