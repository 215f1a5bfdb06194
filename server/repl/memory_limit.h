/* How much memory there is for this server: the machine's, or less where its control group has a limit. */
#ifndef TORC_REPL_MEMORY_LIMIT_H
#define TORC_REPL_MEMORY_LIMIT_H

#include "common/io/io.h"

/* Reads two small files of the kernel. */
uint64_t memory_limit_bytes(struct io *io);

#endif
