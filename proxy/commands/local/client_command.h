/* CLIENT: the proxy's own clients, of all threads. */
#ifndef TORC_PROXY_CLIENT_COMMAND_H
#define TORC_PROXY_CLIENT_COMMAND_H

#include "proxy/commands/core/call.h"

void client_command_info(struct local_call *call);
void client_command_switch(struct local_call *call); /* NO-EVICT, NO-TOUCH */

/* These reply by themselves (local.c: DEFERS). */
void client_command_filter(struct local_call *call); /* LIST, KILL */
void client_command_pause(struct local_call *call);  /* PAUSE, UNPAUSE */
void client_command_unblock(struct local_call *call);
void client_command_reply(struct local_call *call);

/* A client as CLIENT LIST shows it, without a line end. */
void client_command_describe(const struct client *c, struct buf *out);

#endif
