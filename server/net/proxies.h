/* How a server notices a proxy that has gone silent. A machine without power closes no connection, so each of
 * its blocked pops would take one more element.
 *
 *      health check ─ 1.5 s ─► overdue ─ 0.25 s ─► asked ─ 0.75 s ─► silent
 *           ▲                     │                  │                 │
 *           └─────────────────────┴──────────────────┴─────────────────┘ input on any of its connections
 *
 * The connections of a silent proxy have SESSION_SILENT. Their blocked writes keep their places but are
 * passed over. Their subscriptions get all messages but are not counted. After `proxy-timeout` the blocked
 * connections are closed. The others have state that a paused proxy's clients would lose, so TCP ends them.
 *
 * Each connection names its proxy with VERB_PROXY. Release 0.6.0 lacks that verb, so its proxies at one
 * address count as one. A proxy is watched from its first health check on, which is a PING on a shared
 * connection. Each check moves the timer, so a healthy proxy causes no wake-up. */
#ifndef TORC_NET_PROXIES_H
#define TORC_NET_PROXIES_H

#include "common/base/map.h"

struct client;

struct proxies {
    struct map by_name; /* → struct proxy, which goes with its last connection */
    size_t silent_count;
};

/* The connection belongs to the proxy with this id, or with an empty id to the proxies at its address. Only
 * the first call for a connection counts. */
void proxies_join(struct client *c, struct slice id);
void proxies_leave(struct client *c);
void proxies_note_ping(struct client *c);
/* Call it when a connection with CLIENT_IS_OVERDUE has input. A close is no sign of life, because the
 * connections of a killed proxy close one by one. */
void proxies_note_input(struct client *c);

#endif
