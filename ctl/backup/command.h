/* The operator's command that carries a backup elsewhere. */
#ifndef TORC_CTL_BACKUP_COMMAND_H
#define TORC_CTL_BACKUP_COMMAND_H

#include "ctl/core/ctl.h"

/* Runs `text` with /bin/sh, with the backup's folder in $TORC_BACKUP and its last part in $TORC_BACKUP_NAME.
 * The event loop turns meanwhile. Calls ctl_error and returns false unless it exits with 0 in time. */
bool backup_command_run(struct ctl *c, const char *text, const char *path, int64_t timeout_s);

#endif
