/* The memory available to this server: the machine's, or the limit of its control group if that is lower. */
#ifndef TORC_REPL_MEMORY_LIMIT_H
#define TORC_REPL_MEMORY_LIMIT_H

#include "common/io/io.h"

/* Reads a few small files of the kernel, synchronously. */
uint64_t memory_limit_bytes(struct io *io);
uint64_t memory_of_machine_bytes(void);

#endif
