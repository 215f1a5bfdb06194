/* The ACL poller asks the servers for their users and publishes the user table to all threads. It runs on
 * the first thread, and is the only source of user tables.
 *
 *      every second ───┐
 *      ACL SETUSER … ──┼─► round: ask each shard ─► if its users changed, a new table (access.h) ─► waiters
 *      a failed login ─┘
 *
 * It is inactive until first needed, so a proxy whose clients all use its own default user never polls,
 * unless it has a server-user and no password: it then polls to warn if that bypasses the servers' default
 * user.
 *
 * A waiter that arrives during a round waits for the next one, which is sure to see any earlier change.
 * Failed logins start only a few rounds per second, however many there are. */
#ifndef TORC_PROXY_ACL_POLLER_H
#define TORC_PROXY_ACL_POLLER_H

#include "proxy/clients/client.h"

struct acl_poller;

/* A request to be notified after the next round. The caller sets `why` and `known`. */
struct acl_poller_wait {
    struct crew_call call;
    struct link link;
    enum acl_poller_reason { ACL_POLLER_CHANGED, ACL_POLLER_LOGIN_FAILED } why;
    void (*known)(struct acl_poller_wait *w); /* runs on the calling thread, also at shutdown; frees `w` */
};

/* First thread only. On other threads clients.acl_poller is NULL. */
void acl_poller_create(struct clients *clients);
void acl_poller_destroy(struct clients *clients);
/* Called from the thread's timer. Starts rounds, and ends a round that takes too long. */
void acl_poller_tend(struct clients *clients, int64_t now_us);

/* May be called on any thread. */
void acl_poller_refresh(struct clients *clients, struct acl_poller_wait *w);

#endif
