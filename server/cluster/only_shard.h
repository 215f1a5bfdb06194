/* A deployment's only shard also serves clients in Sentinel mode, which know nothing of slots. A server
 * cannot tell them from cluster clients, so these rules hold for both:
 *
 * - A request may use any slots, also in a script or through the patterns of SORT.
 * - A replica answers reads without READONLY. It still redirects writes.
 * - A change of role disconnects the clients (server/dismissal.h).
 *
 * StackExchange.Redis takes its mode from INFO, and in cluster mode it refuses several slots and databases by
 * itself. So cluster mode is hidden from it while the record has one group: INFO says "standalone", and it
 * gets no MOVED, which it would not follow. CLUSTER NODES still shows it the other members. It reads the mode
 * only when it connects, so it is disconnected when a second group is added, before any slot moves.
 *
 * A cluster without sentinels keeps the rules of Redis Cluster, also with one shard. */
#ifndef TORC_CLUSTER_ONLY_SHARD_H
#define TORC_CLUSTER_ONLY_SHARD_H

#include <stdint.h>

struct cluster;
struct record;
struct session;

struct cluster_clients {
    const char *(*library_of)(const struct session *s); /* its LIB-NAME, or "" */
    void (*mode_changed)(void *owner);                  /* disconnects the clients that detect the mode */
    void *owner;
};

/* Whether the record gives this server's shard all slots. The flag is borrowed, and stays current. */
const bool *cluster_only_shard_flag(const struct cluster *c);
/* Whether clients may be in Sentinel mode: this is the only shard, or cluster mode is off. */
bool cluster_serves_sentinel_mode(const struct cluster *c);
/* Set while the guard lets this replica answer all readers. Otherwise a read is redirected, because a cluster
 * client follows MOVED, and would fail at the guard's error. */
void cluster_set_readable(struct cluster *c, bool is_readable);
/* The sessions with lower ids know this server as the primary, and are about to be disconnected. Where one
 * would get MOVED meanwhile, it is closed instead, which libraries in both modes handle. 0: none. */
void cluster_set_dismissed(struct cluster *c, uint64_t below_id);

void cluster_set_clients(struct cluster *c, struct cluster_clients clients);
/* Call it for each record that has this server, and for the stored one before the data is loaded: one
 * member that shows cluster mode would switch the library for all members. */
void cluster_choose_shown_mode(struct cluster *c, const struct record *r);
bool cluster_client_detects_mode(const struct cluster *c, const struct session *s);
bool cluster_is_hidden_from(const struct cluster *c, const struct session *s);

#endif
