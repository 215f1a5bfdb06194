/* The scheduled backups of one data set, in the schedule's folder:
 *
 *      shards-20261227T030000Z-41/             a verified backup, with two more files:
 *          origin                              the deployment or server that it came from
 *          good                                empty; written once the operator's command has succeeded
 *      shards-20261228T030000Z-42.partial/     one that is being written or removed
 *      .shards.lock
 *
 * The last number gives the order, because the clock may have jumped. */
#ifndef TORC_CTL_BACKUP_ARCHIVE_H
#define TORC_CTL_BACKUP_ARCHIVE_H

#include "ctl/backup/sets.h"
#include <limits.h>

#define ARCHIVE_TIME_BYTES sizeof("20261227T030000Z")

struct archive {
    struct ctl *ctl;
    const char *folder;           /* borrowed */
    const struct backup_set *set; /* borrowed */
    int lock_fd;
    char name[NAME_MAX + 1];                /* of the new backup */
    char path[PATH_MAX], partial[PATH_MAX]; /* its folder, and that folder until archive_publish */
};

/* All functions that return false have called ctl_error. */

/* Locks the data set's backups, removes what a killed run has left, and names the new backup. Call
 * archive_end also after a failure. */
bool archive_begin(struct archive *a, struct ctl *c, const char *folder, const struct backup_set *set);
/* Moves the verified backup from `partial` to `path`. */
bool archive_publish(struct archive *a);
bool archive_mark_good(struct archive *a);
/* Keeps the newest `keep` good backups, and the newest of all, and removes the others. A backup that was
 * renamed, is incomplete or has another origin is neither counted nor removed. */
void archive_end(struct archive *a, unsigned keep);

/* Finds the folder and time of the newest good backup. Returns false, without an error, if there is none. */
bool archive_find_good(const char *folder, const struct backup_set *set, char path[PATH_MAX],
                       uint64_t *created_s);
void archive_format_time(int64_t wall_us, char out[ARCHIVE_TIME_BYTES]);

#endif
