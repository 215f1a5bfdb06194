/* See io_send_now.h. */
#include "common/io/io_send_now.h"
#include "common/io/io_int.h"

size_t io_send_now(struct io_stream *s, const char *bytes, size_t len) {
    if (s->state & (S_SENDING | S_CONNECTING | S_CLOSING | S_BROKEN | S_RELEASED | S_TLS | S_SHM) ||
        io_stream_fd(s) < 0)
        return 0;
    ssize_t sent = send(s->fd, bytes, len, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent <= 0) return 0;
    s->io->stats.send_ops++;
    s->io->stats.send_bytes += (size_t)sent;
    return (size_t)sent;
}
