/* Moves the bytes of a TCP connection into shared memory, if both ends belong to one user on one machine.
 *
 *      client                                         server
 *      io_shm_offer    ──── a request over TCP ────►  io_shm_accept
 *      io_shm_confirm  ◄─── its result over TCP ────
 *      io_shm_switch   ──── the first ring bytes ──►  follows by itself
 *
 * No step waits, and after any failure the stream simply stays on TCP. The stream's user sees no difference,
 * except that io_stream_shutdown is not allowed and io_stream_release closes. The TCP connection stays open,
 * so both ends keep their addresses. A TLS stream is never moved. */
#ifndef TORC_IO_SHM_H
#define TORC_IO_SHM_H

#include "common/io/io_stream.h"

/* For a connected stream. Only the process at its other end can accept, so a relay is never bypassed.
 * Returns false if no offer can be made. */
bool io_shm_offer(struct io_stream *s);
/* Returns false if the peer has made no offer, or if the offer cannot be used. */
bool io_shm_accept(struct io_stream *s);
/* `accepted` is the result of the server's io_shm_accept. Does nothing without an offer. */
void io_shm_confirm(struct io_stream *s, bool accepted);
/* Whether the client may call io_shm_switch, once no bytes are on their way in either direction. The server
 * must then send nothing until it has received more. */
bool io_shm_is_ready(const struct io_stream *s);
void io_shm_switch(struct io_stream *s);

unsigned io_shm_links(const struct io *io);   /* streams that have rings, or have offered them */
unsigned io_shm_streams(const struct io *io); /* that have switched */
/* Whether the loop has so few links that a less important stream may get one. */
bool io_shm_has_few_links(const struct io *io);
/* The descriptors that the loop needs for shared memory, if `more` streams are added. */
unsigned io_shm_descriptors(const struct io *io, unsigned more);

#endif
