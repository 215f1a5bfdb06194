/* Operations on all clients of a thread: end-of-turn work, periodic checks, CLIENT PAUSE and shutdown. */
#ifndef TORC_PROXY_CLIENTS_H
#define TORC_PROXY_CLIENTS_H

#include "proxy/clients/client.h"

/* `hooks` and `ops` are borrowed. */
void clients_init(struct clients *c, struct thread *t, struct servers *servers,
                  const struct client_hooks *hooks, const struct request_ops *ops);
void clients_deinit(struct clients *c);
/* Applies changed options to the connected clients. */
void clients_set(struct clients *c);

/* CLIENT PAUSE, or CLIENT UNPAUSE if until_us is 0. */
void clients_pause(struct clients *c, int64_t until_us, bool all);
void clients_tend(struct clients *c, int64_t now_us); /* called from the thread's timer */

/* Called at the end of a turn, in this order: held clients resume parsing, which may complete the requests
 * of others, then all output is flushed. */
void clients_go_on(struct clients *c);
void clients_flush(struct clients *c);
/* The same, but the first few replies to a pipeline wait for the others, and their client stays dirty. */
void clients_flush_answered(struct clients *c);

void clients_close(struct clients *c);

#endif
