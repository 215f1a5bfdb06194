/* `torc-ctl backup --as-of list`: the moments of the history, and the mistakes that it may contain. */
#ifndef TORC_CTL_BACKUP_DELETIONS_H
#define TORC_CTL_BACKUP_DELETIONS_H

#include "ctl/core/ctl.h"

bool backup_list_deletions(struct ctl *c); /* calls ctl_error before it returns false */

#endif
