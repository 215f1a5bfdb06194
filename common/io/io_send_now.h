/* A send that borrows nothing, for large runs of bytes that their owner cannot lend until the next turn. */
#ifndef TORC_IO_SEND_NOW_H
#define TORC_IO_SEND_NOW_H

#include "common/io/io_stream.h"

/* Returns how many of the bytes the socket took. That is none while a send is under way, and for a stream
 * that is not a plain socket. No callback follows: a failure shows when the rest goes to io_stream_send. */
size_t io_send_now(struct io_stream *s, const char *bytes, size_t len);

#endif
