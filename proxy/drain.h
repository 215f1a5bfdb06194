/* Ends the connections of a proxy that stops, so that each request which has run is answered. Libraries send
 * an unanswered request again, and a popped element exists only in its reply.
 *
 *      later input is dropped ─► earlier input runs ─► last reply ─► FIN ─► the client has read ─► close
 *                                       └─ a command blocks ─► CLIENT UNBLOCK ─┬─ an element: it is delivered
 *                                                                              └─ an error: it is dropped
 *
 * A closed socket answers input with a reset. That discards unsent replies, and makes some libraries give up
 * the replies that they have not read yet. So the socket stays open for a while after the FIN. */
#ifndef TORC_PROXY_DRAIN_H
#define TORC_PROXY_DRAIN_H

#include "proxy/clients/client.h"

/* Takes each client one step further. Call it repeatedly, with the time since the first call. Returns false
 * once the time is up: the caller then closes the clients that are left. */
bool drain_step(struct clients *clients, int64_t elapsed_us);

#endif
