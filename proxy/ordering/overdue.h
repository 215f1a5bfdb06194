/* Overdue writes: they have timed out, but are still on a shared or side connection, and may yet run.
 *
 * Their client's later commands for that server must not overtake them. A command on the same connection
 * cannot. Any other waits until the server has answered them, and is refused after one more request-timeout.
 * A private connection has none, because it is closed at a timeout. */
#ifndef TORC_PROXY_OVERDUE_H
#define TORC_PROXY_OVERDUE_H

#include "proxy/clients/client.h"

#define OVERDUE_ERROR                                                                                        \
    "TRYAGAIN an earlier write of this client has timed out and may still run. Nothing was executed"

/* For traffic.times_out. */
bool overdue_note(struct backend *b, const struct request *r);

/* Where a command would go. */
struct overdue_route {
    int64_t place;                /* negative: to any shard */
    bool is_shared;               /* over the client's usual connection */
    const struct credentials *as; /* the user of that connection */
};

/* Needs c->overdue, and frees it if all are answered. */
bool overdue_would_be_overtaken(struct client *c, struct overdue_route route);
/* Sets a timer that soon ends the client's WAIT_OVERDUE. Returns false instead if the client has already
 * waited for request-timeout. */
bool overdue_pause(struct client *c);
void overdue_leave(struct client *c);

#endif
