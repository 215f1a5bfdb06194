/* How much CPU time a turn can have taken, for a loop that does not want to ask the kernel each time. */
#ifndef TORC_IO_BUSY_H
#define TORC_IO_BUSY_H

#include <stdint.h>

struct io;

/* A generous estimate for the latest io_turn, and for what has followed until `now_us`. Sleep is left out. */
int64_t io_busy_us_max(const struct io *io, int64_t now_us);

#endif
