/* When a client's commands wait for its output to be sent. */
#include "common/connection/login.h"
#include "server/exec/cold_values.h"
#include "server/keyspace/request/replies.h"
#include "server/memory/budget/rules.h"
#include "server/net/net_int.h"
#include <sys/param.h>

#define SHARED_PARTS   16          /* a shared connection's commands wait at this fraction of a limit */
#define SPARE_PARTS    4096        /* so many clients can read slowly without exhausting the machine */
#define UNPACED_BYTES  (16 * 1024) /* so little output never makes them wait */
#define KEPT_BYTES_MIN ((size_t)1 << 20)

bool client_is_shared(const struct client *c) {
    return (c->session.flags & (SESSION_MAY_HALT | SESSION_SUBSCRIBED | SESSION_MONITOR | SESSION_REPLICA)) ==
           SESSION_MAY_HALT;
}

static size_t within_share_of(size_t bytes, size_t limit) {
    return limit ? MIN(bytes, MAX(limit / SHARED_PARTS, UNPACED_BYTES)) : bytes;
}

/* With a disk, replies also keep the strings that they refer to in memory. */
static size_t unread_bytes_max(const struct client *c) {
    const struct keyspace *ks = c->net->keyspace;
    if (!session_uses_headroom(&c->session)) return NET_UNREAD_MAX;
    if (ks->replies.bytes > budget_reply_headroom(ks->budget) / 2 &&
        session_reply_memory(&c->session) >
            MIN(budget_spare_bytes(ks->budget, ks->replies.bytes) / SPARE_PARTS, KEPT_BYTES_MIN))
        return SHORT_REPLIES_BYTES;
    return ks->disk ? MIN(MAX(cold_values_budget(ks), KEPT_BYTES_MIN), NET_UNREAD_MAX) : NET_UNREAD_MAX;
}

/* Waiting must save memory, and must not bring the client to a limit that it would not reach on Redis. */
static bool has_too_much_input(const struct client *c) {
    return MAX(c->run_bytes, client_query_bytes(c)) >
           MIN(MAX(client_output_bytes(c), NET_AHEAD_BYTES), c->net->conf.query_limit / 2);
}

/* The limits apply to a shared connection too, but closing it would fail all its clients. So it is slowed
 * down long before. What a replica says is heard in any case: it is how far it has come. */
static __attribute__((noinline)) bool has_too_much_output(const struct client *c) {
    if (client_never_logged_in(c)) return client_output_bytes(c) > LOGIN_UNSENT_MAX;
    size_t most = unread_bytes_max(c);
    if (!client_is_shared(c))
        return client_output_bytes(c) > most && !has_too_much_input(c) &&
               !(c->session.flags & SESSION_REPLICA);
    const struct conf_output_limit *limit = &c->net->conf.output_limits.class[CONF_CLIENT_NORMAL];
    most = within_share_of(within_share_of(most, limit->hard_bytes), limit->soft_bytes);
    if (c->net->memory.limited) most = within_share_of(most, net_memory_limit(c->net));
    return client_output_bytes(c) > most;
}

bool client_is_clogged(const struct client *c) {
    return unlikely(client_output_bytes(c) > UNPACED_BYTES) && has_too_much_output(c);
}
