/* A client has closed its connection after a command that may block, and further commands. If that command is
 * answered at once, the others must run. If it blocks, the client must be closed, or it would wait forever.
 */
#ifndef TORC_PROXY_DEPARTURE_H
#define TORC_PROXY_DEPARTURE_H

#include "proxy/clients/client.h"

/* Closes the client as soon as its command is known to block. Does nothing if that is being checked already.
 */
void departure_begin(struct client *c);
/* Called when the client closes. */
void departure_cancel(struct client *c);

#endif
