/* Small files that hold passwords or their hashes, and that only their owner may read. Both calls block. */
#ifndef TORC_IO_PRIVATE_FILE_H
#define TORC_IO_PRIVATE_FILE_H

#include "common/base/buf.h"
#include "common/io/io.h"

/* Appends the whole file to *out. Returns 0 or an errno. */
int io_private_file_read(struct io *io, const char *folder, const char *name, struct buf *out);
/* Replaces the file atomically and durably. Returns 0 or an errno. */
int io_private_file_replace(struct io *io, const char *folder, const char *name, struct slice content);

#endif
