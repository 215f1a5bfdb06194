/* All clients of a thread: what happens to them at the end of a turn, each second, and together. */
#ifndef TORC_PROXY_CLIENTS_H
#define TORC_PROXY_CLIENTS_H

#include "proxy/clients/client.h"

/* `hooks` and `way` are borrowed. */
void clients_init(struct clients *c, struct thread *t, struct servers *servers,
                  const struct client_hooks *hooks, const struct request_ops *ops);
void clients_deinit(struct clients *c);
/* The options changed. */
void clients_set(struct clients *c);

/* CLIENT PAUSE and UNPAUSE. until_us 0: they go on. */
void clients_pause(struct clients *c, int64_t until_us, bool all);
void clients_tend(struct clients *c, int64_t now_us); /* now and then */

/* At the end of a turn: who was held back parses on, which may complete others; then each gets what waits for
 * it. */
void clients_go_on(struct clients *c);
void clients_flush(struct clients *c);

void clients_close(struct clients *c);

#endif
