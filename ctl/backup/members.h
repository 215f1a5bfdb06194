/* A scheduler's connections to the members of one data set, through which all schedulers agree
 * (server/coordination/transfer/schedule.c). A member that does not answer, or lacks the commands, is passed
 * over. */
#ifndef TORC_CTL_BACKUP_MEMBERS_H
#define TORC_CTL_BACKUP_MEMBERS_H

#include "common/backup/report.h"
#include "ctl/backup/sets.h"

struct backup_members {
    struct ctl *ctl;
    const struct backup_set *set; /* borrowed */
    struct backup_member {
        struct ctl_link link;
        bool is_usable, is_leased;
    } *all; /* owned; as in set->members */
    struct io_timer renewal;
    char problem[BACKUP_TEXT_MAX]; /* the first member that was passed over, and why; "": none */
};

void backup_members_open(struct backup_members *m, struct ctl *c, const struct backup_set *set);
/* Also ends the lease. */
void backup_members_close(struct backup_members *m);
/* Sends the report to each member, and merges the replies into it. One without a schedule ends theirs. */
void backup_members_exchange(struct backup_members *m, struct backup_report *report);
/* Returns false if another scheduler is at work, or began less than `pause_ms` ago. The lease is renewed
 * for as long as the event loop turns. */
bool backup_members_lease(struct backup_members *m, int64_t pause_ms);

#endif
