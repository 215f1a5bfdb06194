/* See io_hangup.h. */
#include "common/io/io_hangup.h"
#include <poll.h>

bool io_peer_has_hung_up(const struct io_stream *s) {
    struct pollfd socket = {.fd = io_stream_fd(s), .events = POLLRDHUP};
    return socket.fd >= 0 && poll(&socket, 1, 0) > 0;
}
