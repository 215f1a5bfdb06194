/* What the kernel knows of a connection's end. on_eof may wait behind other events or behind unread bytes. */
#ifndef TORC_IO_HANGUP_H
#define TORC_IO_HANGUP_H

#include "common/io/io_stream.h"

/* Whether the peer's FIN or a reset has arrived. Costs a system call. Always false for a simulated stream. */
bool io_peer_has_hung_up(const struct io_stream *s);
/* Whether the peer has acknowledged all that was sent. Costs a system call. True for a simulated stream. */
bool io_peer_has_received_all(const struct io_stream *s);

#endif
