/* Clients that keep what they read are told when it changes.
 *
 *      GET k by a client that tracks ─► the lane's connection ─► its server remembers k for the lane
 *                                   └─► table: k → clients
 *      k changes, whoever did it ─► the lane's ear ─► table ─► each of them gets "invalidate [k]"
 *
 * A message waits for the replies that its client is still owed, so it never overtakes the one that it
 * concerns. Where changes may have gone unheard (a link broke, slots moved, a server was replaced), whoever
 * read there is told to forget. Lanes are in servers/tracking_conns.h; a client with NOLOOP has one for
 * itself, since only the server knows who changed a key. */
#ifndef TORC_PROXY_TRACKING_H
#define TORC_PROXY_TRACKING_H

#include "common/tracking/mode.h"
#include "proxy/clients/client.h"

struct tracking *tracking_create(struct clients *clients);
void tracking_destroy(struct tracking **t);

/* What the client asked for; NULL: it does not track. */
struct tracking_mode *tracking_mode_of(const struct client *c);
/* CLIENT TRACKING ON, which is answered when all servers have been told. */
void tracking_begin(struct client *c, const struct command_spec *spec,
                    const struct tracking_request *pending);
/* It tracks nothing any more: OFF, RESET. */
void tracking_drop(struct client *c);
/* It closes. */
void tracking_leave(struct client *c);

/* --- for a client with a tracker (dispatch.c) --- */

/* The command must wait for those before it. */
bool tracking_waits(struct client *c);
/* It ran: its request, if it needs one, is queued. */
void tracking_ran(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc);
/* It was refused, outside of a transaction: that uses up CLIENT CACHING as well. */
void tracking_refused(struct client *c);
/* A command within a transaction, at its EXEC. */
void tracking_read(const struct client *c, const struct command_spec *spec, const struct slice *argv,
                   int argc);

/* --- the thread's --- */

void tracking_told(struct client *c, const struct request *r); /* client_hooks.told, of REQUEST_MARKS */
void tracking_turn_end(struct tracking *t);       /* when all clients were sent what was theirs */
bool tracking_has_work(const struct tracking *t); /* for the next turn: the loop must not sleep */

/* --- in words --- */

void tracking_describe(const struct client *c, struct buf *out); /* CLIENT LIST's flags: t, R, B */
int64_t tracking_redirect(const struct client *c);               /* -1: it does not track */

struct tracking_totals {
    size_t clients, keys, items, prefixes; /* items: readers of all keys */
};
/* Adds this thread's. */
void tracking_count(const struct tracking *t, struct tracking_totals *sum);

#endif
