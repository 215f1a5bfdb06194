/* Relays the shared users and options (common/shared/shared_value.h) between the members.
 *
 *      a member sends SHARED, or a second passes ─► GUARD SYNC ─► its new entries are merged
 *      a member's digest differs from the relay's ─► GUARD SYNC with the entries that it lacks
 *      all members have stored the value ─► GUARD SYNC … settled, to the member where a client waits
 *
 * The relay's copy is only in memory, and no command of the sentinel reveals it. A new sentinel gets it from
 * the members. */
#ifndef TORC_SENTINEL_RELAY_H
#define TORC_SENTINEL_RELAY_H

#include "common/shared/shared_value.h"
#include "sentinel/control/controller.h"
#include "sentinel/watch/server.h"

struct relay { /* zero-initialised at the start */
    struct shared_value value;
    uint64_t deployment; /* the id of the deployment that the value belongs to */
    int64_t changed_us;  /* when the value last changed */
};

/* Call on every tick, with the list of monitored servers. */
void relay_tick(struct relay *relay, const struct controller *controller, struct link *servers,
                int64_t now_us);
/* Either server may be NULL. */
enum users_comparison relay_compare_users(const struct relay *relay, const struct server *one,
                                          const struct server *other);
void relay_deinit(struct relay *relay);

#endif
