/* Asks the servers for their users, and tells all threads. Of the first thread: the only one who makes
 * rosters.
 *
 *      every second ─┐
 *      ACL SETUSER … ─┼─► a round: ACL LIST to each shard ─► changed? the next roster, for all threads ─► who waits
 *      a login failed ┘                                        (access.h)
 *
 * It sleeps until somebody needs it: a proxy whose clients are all the default user asks nobody.
 *
 * Who comes while a round is under way waits for the next one, which is sure to see what it wants to see.
 * Failed logins begin few rounds a second, however many there are. */
#ifndef TORC_PROXY_ACL_POLLER_H
#define TORC_PROXY_ACL_POLLER_H

#include "proxy/clients/client.h"

struct acl_poller;

/* Who waits for a round. `why` and `known` are the owner's to set. */
struct acl_poller_wait {
    struct crew_call call;
    struct link link;
    enum acl_poller_reason { ACL_POLLER_CHANGED, ACL_POLLER_LOGIN_FAILED } why;
    void (*known)(
        struct acl_poller_wait *w); /* by the thread that asked; frees it. Also when the process ends */
};

/* Of the first thread; for others it is NULL. */
void acl_poller_create(struct clients *clients);
void acl_poller_destroy(struct clients *clients);
/* Now and then: begins rounds, and ends one that takes too long. */
void acl_poller_tend(struct clients *clients, int64_t now_us);

/* From any thread. */
void acl_poller_refresh(struct clients *clients, struct acl_poller_wait *w);

#endif
