/* Reports data files that startup did not load, for example because dbfilename, appenddirname or
 * appendfilename was changed. */
#ifndef TORC_PERSIST_STRAY_FILES_H
#define TORC_PERSIST_STRAY_FILES_H

#include "common/base/log.h"
#include "common/io/io_file.h"

/* Called when the server starts empty: logs the snapshots and append-only files that `folder` has under other
 * names. */
void stray_files_log(struct io *io, struct logger *log, const char *folder);

#endif
