/* The two signs that a primary without a record may have lost its folder (see first_start.h). */
#include "sentinel/members/first_start.h"

#define REPLICA_WAIT_S 60 /* a `known-replica` line may name a server that is gone for good */

/* A server that was removed from its group keeps the option, but has lost nothing. */
static bool expects_record(const struct server *s) {
    return !s->dropped && slice_is(server_info_field(&s->info, "sentinel_managed"), "1");
}

/* Managed replicas do not link to a primary without a record, so one that has a replica needs no wait. */
static const struct known_replica *awaited_replica(const struct server *s) {
    if (s->info.replica_count || (watch_now_us(s->watch) - s->info.role_us) / 1000000 >= REPLICA_WAIT_S)
        return NULL;
    for (const struct known_replica *k = s->group->replicas; k; k = k->next) {
        LIST_EACH(const struct server, other, &s->group->servers, group_link) {
            if (other->port == k->port && strcmp(other->host, k->host) == 0 && !server_is_up(other)) return k;
        }
    }
    return NULL;
}

bool first_start_is_held(const struct server *s, struct buf *why) {
    if (s->group->first_start || s->kind != SERVER_TORC || s->info.role != ROLE_PRIMARY || s->reported_id[0])
        return false;
    if (expects_record(s)) {
        if (why)
            buf_printf(why, "%s:%u has 'sentinel-managed yes' and no record, so it may have lost its folder.",
                       s->host, s->port);
        return true;
    }
    const struct known_replica *k = awaited_replica(s);
    if (k && why)
        buf_printf(why, "The known replica %s:%u may have the data, and gets %d seconds to answer.", k->host,
                   k->port, REPLICA_WAIT_S);
    return k != NULL;
}
