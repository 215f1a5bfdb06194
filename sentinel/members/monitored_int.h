/* What the files of the roster share. */
#ifndef TORC_SENTINEL_MONITORED_INT_H
#define TORC_SENTINEL_MONITORED_INT_H

#include "sentinel/members/monitored.h"

/* --- roster.c --- */
struct server *monitored_add(struct monitored *mon, struct group_settings *g, const char *host,
                             uint16_t port);

/* --- discovery.c --- */
/* Somebody named a server of this group: it is connected to, unless it is already. */
void discovery_probe(struct monitored *mon, struct group_settings *g, const struct host_port *one,
                     bool wants_hellos);
/* A server has said what it is, and the record does not have it there: perhaps it should. */
void discovery_consider(struct monitored *mon, struct server *s);

/* --- orders.c --- */
/* It has a member's address, and an id that the record does not know. It becomes that member if it was taken
 * out of this deployment, and refuses if it belongs to another. */
void monitored_claim(const struct monitored *mon, struct server *s);
/* True: it is a member no longer, and is being told so. */
bool monitored_release(const struct monitored *mon, struct server *s);

#endif
