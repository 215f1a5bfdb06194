/* What boot.c calls in the other files that implement server.h. */
#ifndef TORC_SERVER_INT_H
#define TORC_SERVER_INT_H

#include "server/server.h"

/* --- registrations.c --- */

/* Registers the options of all modules in s->conf. Modules that live on the heap are created by this. */
void server_register_options(struct server *s);
/* Registers INFO sections, the resets of CONFIG RESETSTAT, the memory gate and all commands. */
void server_register_modules(struct server *s);

/* --- turn.c --- */

/* Starts the timer of the periodic work. */
void server_start_sampling(struct server *s);
/* The data is loaded, so the server is ready. `owner` is the server. */
void server_on_loaded(void *owner);
/* How far the wall clock is ahead of the monotonic clock. */
int64_t server_wall_ahead_ms(const struct server *s);

#endif
