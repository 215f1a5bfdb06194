/* See io_busy.h. One system call submits, sleeps and completes, so its share is estimated from what it has
 * done. */
#include "common/io/io_busy.h"
#include "common/io/io_int.h"

#define OPERATION_US_MAX 20  /* the kernel's CPU time for one operation, with cold caches */
#define BYTES_PER_US_MIN 200 /* the kernel's speed of copying */

int64_t io_busy_us_max(const struct io *io, int64_t now_us) {
    int64_t bytes = (int64_t)(io->stats.recv_bytes + io->stats.send_bytes - io->bytes_before_turn);
    return (int64_t)(io->callbacks + 1) * OPERATION_US_MAX + bytes / BYTES_PER_US_MIN + now_us - io->woke_us;
}
