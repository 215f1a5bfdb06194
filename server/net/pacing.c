/* When a client's commands wait for its output to be sent. */
#include "server/net/net_int.h"
#include <sys/param.h>

#define SHARED_PARTS  16          /* a shared connection's commands wait at this fraction of a limit */
#define UNPACED_BYTES (16 * 1024) /* so little output never makes them wait */

bool client_is_shared(const struct client *c) {
    return (c->session.flags & (SESSION_MAY_HALT | SESSION_SUBSCRIBED | SESSION_MONITOR | SESSION_REPLICA)) ==
           SESSION_MAY_HALT;
}

static size_t within_share_of(size_t bytes, size_t limit) {
    return limit ? MIN(bytes, MAX(limit / SHARED_PARTS, UNPACED_BYTES)) : bytes;
}

/* The limits apply to a shared connection too, but closing it would fail all its clients. So it is slowed
 * down long before. What a replica says is heard in any case: it is how far it has come. */
static __attribute__((noinline)) bool has_too_much_output(const struct client *c) {
    if (!client_is_shared(c))
        return c->session.unsent_bytes > NET_UNREAD_MAX && !(c->session.flags & SESSION_REPLICA);
    const struct conf_output_limit *limit = &c->net->conf.output_limits.class[CONF_CLIENT_NORMAL];
    size_t most = within_share_of(within_share_of(NET_UNREAD_MAX, limit->hard_bytes), limit->soft_bytes);
    if (c->net->memory.limited) most = within_share_of(most, net_memory_limit(c->net));
    return client_output_bytes(c) > most;
}

bool client_is_clogged(const struct client *c) {
    return unlikely(client_output_bytes(c) > UNPACED_BYTES) && has_too_much_output(c);
}
