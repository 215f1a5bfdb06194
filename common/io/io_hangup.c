/* See io_hangup.h. */
#include "common/io/io_hangup.h"
#include <poll.h>
#include <sys/ioctl.h>

bool io_peer_has_hung_up(const struct io_stream *s) {
    struct pollfd socket = {.fd = io_stream_fd(s), .events = POLLRDHUP};
    return socket.fd >= 0 && poll(&socket, 1, 0) > 0;
}

bool io_peer_has_received_all(const struct io_stream *s) {
    int bytes = 0;
    return ioctl(io_stream_fd(s), TIOCOUTQ, &bytes) != 0 || bytes == 0;
}
