/* Takes one backup, and verifies one. Both call ctl_error before they return false. */
#ifndef TORC_CTL_BACKUP_TAKE_H
#define TORC_CTL_BACKUP_TAKE_H

#include "ctl/core/ctl.h"

struct backup {
    const char *path;        /* borrowed; a new or empty folder */
    char *group;             /* borrowed; a group without slots, or NULL */
    bool names_other_groups; /* the operator has asked for the whole deployment */
    int64_t as_of_s;         /* a past moment, which the history must have; 0: now */

    /* The outcome: */
    uint64_t keys;
    bool has_users, has_options;
};

/* Tells the operator of everything that it leaves out. With --dry-run it only shows the plan. */
bool backup_take(struct ctl *c, struct backup *b);
/* Reads the folder back from the disk: the checksum of each file, and each key with the server's reader. */
bool backup_verify(struct ctl *c, const char *path);

#endif
