/* Decides which commands may be part of a transaction, and queues them. */
#ifndef TORC_PROXY_ENQUEUE_H
#define TORC_PROXY_ENQUEUE_H

#include "proxy/clients/client.h"

/* For a client within MULTI. `text` is the command in multibulk form. Replies QUEUED or an error. */
void enqueue(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
             struct slice text, struct places places);

#endif
