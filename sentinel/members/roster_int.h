/* What the files of the roster share. */
#ifndef TORC_SENTINEL_ROSTER_INT_H
#define TORC_SENTINEL_ROSTER_INT_H

#include "sentinel/members/roster.h"

/* --- roster.c --- */
struct server *roster_add(struct roster *r, struct group_settings *g, const char *host, uint16_t port);

/* --- discovery.c --- */
/* Somebody named a server of this group: it is connected to, unless it is already. */
void discovery_look_for(struct roster *r, struct group_settings *g, const struct named *one,
                        bool wants_hellos);
/* A server has said what it is, and the record does not have it there: perhaps it should. */
void discovery_judge(struct roster *r, struct server *s);

/* --- orders.c --- */
/* It has a member's address, and an id that the record does not know. It becomes that member if it was taken
 * out of this deployment, and refuses if it belongs to another. */
void orders_claim(const struct roster *r, struct server *s);
/* True: it is a member no longer, and is being told so. */
bool orders_release(const struct roster *r, struct server *s);

#endif
