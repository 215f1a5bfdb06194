/* Clients that leave while a command of theirs may block.
 *
 * If further commands follow it and it is answered at once, they must run. If it blocks, the client must be
 * closed, or it would wait forever and take a job. The proxy finds out which it is while the client is still
 * there: afterwards it may be too late to ask, and the client's end may lie behind input that is only
 * received from a client that is known to block.
 *
 * A reply can be handled before the end of a client that had left earlier, because a ring, or a long turn,
 * does not keep the order of events. So the client's socket is asked before it gets a popped element. */
#ifndef TORC_PROXY_DEPARTURE_H
#define TORC_PROXY_DEPARTURE_H

#include "proxy/clients/client.h"

/* For a client with input behind a command that may block. Finds out whether it does, and then closes the
 * client if it has ended its input. Does nothing if that is being checked already. */
void departure_begin(struct client *c);
/* The client's first request has found nothing, and waits. */
void departure_note_blocked(struct client *c);
/* Call before the client's blocking command is answered with `reply`. Closes a client that has left and must
 * not be served, which puts popped elements back. */
void departure_check(struct client *c, struct slice reply);
/* Call before a blocking command is answered. If a stopping proxy has ended its wait (drain.h), the client
 * only sees its connection close, as with Redis, and the commands behind it do not run. */
void departure_hide_unblock(struct request *r);
/* Calls departure_hide_unblock and departure_check, for traffic.unblocks. */
void departure_on_reply(struct request *r);
/* Called when the client closes. */
void departure_cancel(struct client *c);

#endif
