/* Reports data files that startup did not load, for example because dbfilename, appenddirname or
 * appendfilename was changed. The functions block. */
#ifndef TORC_PERSIST_STRAY_FILES_H
#define TORC_PERSIST_STRAY_FILES_H

#include "common/base/log.h"
#include "common/io/io_file.h"
#include "server/persist/files/file_locks.h"

#define SECOND_PREFIX "second-" /* of a second server's snapshot (claim.c) */

/* Called when the server starts empty: logs the snapshots and append-only files that `folder` has under other
 * names. */
void stray_files_log(struct io *io, struct logger *log, const char *folder);
/* Logs the snapshots that second servers have left beside the snapshot `name`, and removes the lock files of
 * those that were killed. */
void stray_files_meet_second_servers(struct file_locks *locks, const char *folder, const char *name);
/* Appends this entry of the folder to `list` if it is a data file that was set aside for the operator. */
void stray_files_list_if_set_aside(struct io *io, const char *folder, const char *name, struct buf *list);

#endif
