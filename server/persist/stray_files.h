/* Data in the folder that a start did not ask for: dbfilename, appenddirname or appendfilename may have
 * changed. */
#ifndef TORC_PERSIST_STRAY_FILES_H
#define TORC_PERSIST_STRAY_FILES_H

#include "common/base/log.h"
#include "common/io/io_file.h"

/* The server begins empty: logs the snapshots and append-only files that lie in `folder` under other names.
 */
void stray_files_log(struct io *io, struct logger *log, const char *folder);

#endif
