/* `torc-ctl backup --every`: the scheduler. Any number of them may run for one deployment. */
#ifndef TORC_CTL_BACKUP_SCHEDULE_H
#define TORC_CTL_BACKUP_SCHEDULE_H

#include "ctl/core/ctl.h"

struct backup_plan {
    const char *folder;  /* borrowed */
    const char *command; /* borrowed; NULL: none */
    int64_t interval_s;
    int64_t offset_s;  /* of the planned times, from midnight UTC */
    int64_t timeout_s; /* for the command */
    int64_t keep;
};

/* Runs until a signal ends the process. It returns only if it cannot begin, after calling ctl_error. */
void backup_schedule_run(struct ctl *c, const struct backup_plan *plan);
/* Makes all members forget the schedule. Calls ctl_error before it returns false. */
bool backup_schedule_end(struct ctl *c);

#endif
