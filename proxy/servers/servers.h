/* All servers of a thread, and the map that assigns their roles.
 *
 *      publisher (first thread) ─► servers_take: new map ─┬─► upstreams are matched by address
 *                                                         └─► listeners: changed(old, now)
 *
 * A server that both maps name keeps its connections and requests in flight, even if its role changes.
 * Servers that the map does not name are "unmapped", and are dropped once they have answered their
 * requests. A MOVED to an unknown address also creates an unmapped server. */
#ifndef TORC_PROXY_SERVERS_H
#define TORC_PROXY_SERVERS_H

#include "common/base/map.h"
#include "common/base/panic.h"
#include "proxy/servers/upstream.h"
#include "proxy/topology/router.h"

struct crossings;
struct publisher;
struct sentinels;

/* Called when keys may have moved. If only a pool's ring changed, `old` and `now` are the same map. */
struct map_listener {
    struct link link;
    void (*changed)(struct map_listener *l, const struct topology *old, const struct topology *now);
};

struct record;

struct servers {
    struct thread *thread;
    const struct topology *map; /* refcounted; only ever replaced by a map with a higher epoch */
    uint64_t epoch;             /* grows whenever keys may have moved */
    uint64_t settings_epoch;    /* grows whenever an option has changed */
    struct router router;       /* reads the map */
    struct traffic traffic;
    struct upstream **of; /* primaries by shard number; NULL until first used */
    unsigned count;
    struct upstream **unmapped;
    unsigned unmapped_count;
    struct link listeners;
    uint64_t lossy_shards;      /* for listeners: upstream.bit of the shards whose failover may lose writes */
    struct link tracking_conns; /* all sets of tracking connections */
    struct map tracking_conns_by_number;
    uint64_t last_conns_id;        /* the id of the newest set */
    int64_t shard_left_us;         /* when the map last lost a shard; 0: never */
    int64_t unserved_since_us;     /* since when no shard has passed its health checks; 0: one does */
    bool unavailable;              /* that has lasted longer than a failover */
    struct crossings *crossings;   /* owned by map/crossings.c; may be NULL */
    struct slot_set used_together; /* since the last report of crossings */
    bool has_slots[TOPOLOGY_SHARDS_MAX], knows_has_slots; /* the cache of servers_has_slots */
    struct publisher *publisher;                          /* first thread only */
    struct sentinels *sentinels;                          /* first thread only */
    /* Optional. Gets each record of the sentinels before its map is proposed. */
    void (*on_record)(struct servers *s, const struct record *r);
    int former_pid; /* first thread only: the parent whose listeners the process has taken over, or 0 */
};

void servers_init(struct servers *s, struct thread *t);
void servers_deinit(struct servers *s); /* requires servers_drained */

/* Switches to a newer map and notifies the listeners. */
void servers_take(struct servers *s, const struct topology *map);
void servers_listen(struct servers *s, struct map_listener *l);
/* Applies changed options to a pool's ring. */
void servers_set(struct servers *s);

/* Returns the shard's primary, creating its upstream on first use. */
struct upstream *servers_make(struct servers *s, uint16_t shard);
static inline struct upstream *servers_upstream(struct servers *s, uint16_t shard) {
    return likely(shard < s->count && s->of[shard] != NULL) ? s->of[shard] : servers_make(s, shard);
}
/* Returns the first server to ask for a place (router.h), or NULL if the place has no owner. */
static inline struct upstream *servers_owner(struct servers *s, uint32_t place) {
    uint16_t shard = router_owner(&s->router, place);
    return likely(shard != TOPOLOGY_NONE) ? servers_upstream(s, shard) : NULL;
}
/* An unavailable primary that sentinels watch, a lost one if there is any; or NULL. */
const struct upstream *servers_unavailable(struct servers *s);
/* Like upstream_wait_start_us, for a request that may depend on any shard, as through a lock. */
int64_t servers_wait_start_us(struct servers *s, int64_t since_us);
bool servers_has_slots(struct servers *s, uint16_t shard);
/* True if some server is known to support only RESP2. */
bool servers_refuse_resp3(const struct servers *s);
/* Returns the server at this address, adding it as unmapped if needed. NULL means that the address is
 * invalid. */
struct upstream *servers_at(struct servers *s, const char *at);

/* Takes a shard out of the pool's ring, or puts it back. */
void servers_leave_out(struct servers *s, uint16_t shard, bool out);
bool servers_left_out(const struct servers *s, uint16_t shard);
/* Returns the first shard from this number on that is not ejected, or shard_count if there is none. */
uint16_t servers_next(const struct servers *s, unsigned shard);

void servers_tend(struct servers *s, int64_t now_us); /* handles timeouts and unmapped servers */
void servers_close(struct servers *s);
bool servers_drained(const struct servers *s);

#endif
