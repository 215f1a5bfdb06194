/* Without systemd, the processes run as the user that calls `up`. So one `up` as root leaves files that the
 * folder's owner cannot use. */
#ifndef TORC_CTL_DEPLOYMENT_OWNERSHIP_H
#define TORC_CTL_DEPLOYMENT_OWNERSHIP_H

#include "ctl/core/ctl.h"

/* Before processes start as the caller: warns root if the machine's folder is another user's. */
void ownership_warn(const struct ctl *c, const char *folder);
/* After a failed start: continues its message if the folder has files that the caller cannot use. */
void ownership_explain(const char *folder, struct buf *out);

#endif
