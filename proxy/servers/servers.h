/* All servers of a thread, and the map that says what they are there for.
 *
 *      publisher (first thread) ─► servers_take: the next map ─┬─► upstreams: by address, whatever their part is now
 *                                                              └─► who listens: map_changed(old, now)
 *
 * Servers that both maps name keep their connections, whatever is under way on them: also one that was a
 * replica and is primary now. Those that the map does not name are strangers: they go when they have answered
 * what they were asked. A MOVED makes strangers, too. */
#ifndef TORC_PROXY_SERVERS_H
#define TORC_PROXY_SERVERS_H

#include "common/base/panic.h"
#include "proxy/servers/upstream.h"
#include "proxy/topology/router.h"

struct publisher;
struct sentinels;

/* Called when keys may belong elsewhere: with two maps, or twice with the same one when a pool's ring
 * changed. */
struct map_listener {
    struct link link;
    void (*changed)(struct map_listener *l, const struct topology *old, const struct topology *now);
};

struct servers {
    struct thread *thread;
    const struct topology *map; /* held */
    uint64_t epoch;             /* grows whenever keys may belong elsewhere */
    struct router router;       /* reads the map */
    struct traffic traffic;
    struct upstream **of; /* primaries, by shard; NULL: not needed yet */
    unsigned count;
    struct upstream **unmapped;
    unsigned unmapped_count;
    struct link listeners;
    struct link tracking_conns;  /* tracking_conns.h */
    uint64_t last_conns_id;      /* of the latest one */
    bool gathers;                /* some backends wait for the next turn */
    struct publisher *publisher; /* of the first thread */
    struct sentinels *sentinels; /* the same */
};

void servers_init(struct servers *s, struct thread *t);
void servers_deinit(struct servers *s); /* drained before */

/* The next map. */
void servers_take(struct servers *s, const struct topology *map);
void servers_listen(struct servers *s, struct map_listener *l);
/* The options changed: those of a pool's ring count. */
void servers_set(struct servers *s);

/* The shard's primary. */
struct upstream *servers_make(struct servers *s, uint16_t shard);
static inline struct upstream *servers_upstream(struct servers *s, uint16_t shard) {
    return likely(shard < s->count && s->of[shard] != NULL) ? s->of[shard] : servers_make(s, shard);
}
/* The server that is asked first for a place (router.h); NULL: nobody owns it. */
static inline struct upstream *servers_owner(struct servers *s, uint32_t place) {
    uint16_t shard = router_owner(&s->router, place);
    return likely(shard != TOPOLOGY_NONE) ? servers_upstream(s, shard) : NULL;
}
/* Some server is known to understand RESP2 alone. */
bool servers_refuse_resp3(const struct servers *s);
/* The server at this address, a stranger if need be. NULL: it is no address. */
struct upstream *servers_at(struct servers *s, const char *at);

/* A pool goes on without the shard, or with it again. */
void servers_leave_out(struct servers *s, uint16_t shard, bool out);
bool servers_left_out(const struct servers *s, uint16_t shard);
/* The first shard from this one on that is not left out; the number of shards: there is none. */
uint16_t servers_next(const struct servers *s, unsigned shard);

void servers_tend(struct servers *s, int64_t now_us); /* now and then: what took too long, and strangers */
/* At the end of a turn: each server gets what it is to get. `replies`: some go out, too. */
void servers_flush(struct servers *s, bool replies);
void servers_close(struct servers *s);
bool servers_drained(const struct servers *s);

#endif
