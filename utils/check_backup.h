/* The part of torc-check that verifies a folder written by `torc-ctl backup`. */
#ifndef TORC_UTILS_CHECK_BACKUP_H
#define TORC_UTILS_CHECK_BACKUP_H

/* Whether the path is a folder, or the manifest of a backup. */
bool check_backup_is_one(const char *path);
/* Returns whether the backup is complete and sound. Prints a line for each file. */
bool check_backup(const char *path, bool describe);

#endif
