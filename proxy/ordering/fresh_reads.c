/* A read goes to a replica on the guess that it has caught up, because the stream usually outruns the client.
 * The positions around the reply prove that, or the read is diverted to the primary.
 *
 * A flight is the time from one empty queue of a client to the next. Its pipelined commands keep their order
 * by three rules:
 *
 * - All reads of a shard in one flight go to the same server.
 * - Other commands wait for the reads at replicas, and reads behind other commands go to the primary.
 * - Once a read is diverted, all later ones of the flight are too, and new commands wait. */
#include "proxy/ordering/fresh_reads.h"
#include "common/base/mem.h"
#include "proxy/clients/routing/reads.h"
#include "proxy/core/watermarks.h"
#include "proxy/ordering/detour.h"
#include "proxy/ordering/redirect.h"
#include "proxy/servers/positions.h"
#include "proxy/servers/replica_lag.h"
#include "proxy/servers/tracking/tracking_conns.h"

#define FOLLOWERS_MIN 2    /* reads in a row that follow a flight to the primary, before one waits instead */
#define FOLLOWERS_MAX 1024 /* that number doubles up to here, as long as waiting leads to no replica */
#define SLOW_US       100000 /* a replica that has owed a reply for this long gets no new clients */
#define MISSES_FREE   2      /* wrong guesses in a row before a replica is spared, */
#define SPARED_US     500    /* for this long, */
#define DOUBLINGS_MAX 8      /* which doubles with each further one */

struct shard_route {
    struct upstream *server; /* valid during `flight`, which has one map */
    uint64_t flight;
    uint64_t settled_serial; /* of the latest request that was answered */
};

struct fresh_client {
    struct watermarks *own;     /* owned; NULL with fresh-reads-scope proxy */
    struct watermarks *marks;   /* `own`, or the crew's */
    uint64_t marks_serial;      /* requests up to this one were sent with the clock of other watermarks */
    struct shard_route *routes; /* owned; by shard number */
    unsigned route_count;
    uint64_t map_epoch, settings_epoch; /* under which the watermarks were gathered */
    bool is_replica_read;               /* the command being dispatched may go to a replica */
    unsigned followers_max;

    uint64_t flight;
    unsigned followers;
    bool has_others, has_replica_reads;
    uint64_t diverted_epoch; /* servers.epoch at the first diverted read; 0: there was none */
    bool diverted_apart;     /* reads were diverted under different maps */
};

struct fresh_request {
    struct position_wait wait; /* first, because the request frees it */
    struct request *whole;     /* the one in the client's queue */
    struct position need;
    uint64_t sent_at; /* the watermarks' clock */
    uint16_t shard;
    bool is_read, is_guess;
    bool is_counted; /* the watermarks include its reply */
};

static struct fresh_request *fresh_of(const struct request *r) {
    return (struct fresh_request *)r->position_wait;
}

/* --- a client's state --- */

void fresh_reads_leave(struct client *c) {
    if (c->fresh == NULL) return;
    watermarks_destroy(&c->fresh->own);
    mem_free(c->fresh->routes);
    mem_free_sized(c->fresh, sizeof(*c->fresh));
    c->fresh = NULL;
}

static bool is_shared(const struct client *c) {
    return c->thread->conf->fresh_reads_scope == FRESH_SCOPE_PROXY;
}

/* Slots may have moved, or the policy may have been off. servers.c loses the crew's watermarks. */
static void follow_changes(struct client *c, bool is_new) {
    struct fresh_client *f = c->fresh;
    if (f->map_epoch == c->servers->epoch && f->settings_epoch == c->servers->settings_epoch) return;
    f->map_epoch = c->servers->epoch;
    f->settings_epoch = c->servers->settings_epoch;
    if (f->own)
        watermarks_lose(f->own);
    else if (!is_shared(c))
        f->own = watermarks_create(is_new);
    struct watermarks *marks = is_shared(c) ? watermarks_shared(&c->thread->crew->watermarks) : f->own;
    if (marks != f->marks) f->marks_serial = c->thread->requests_made;
    f->marks = marks;
}

static struct fresh_client *state_of(struct client *c) {
    bool is_new = c->fresh == NULL && c->last_command == NULL;
    if (c->fresh == NULL) {
        c->fresh = mem_zalloc(sizeof(*c->fresh));
        c->fresh->followers_max = FOLLOWERS_MIN;
        c->fresh->flight = 1;
        c->fresh->has_others = c->first != NULL;
    }
    follow_changes(c, is_new);
    return c->fresh;
}

static struct shard_route *route_of(struct fresh_client *f, uint16_t shard) {
    if (shard >= f->route_count) f->routes = mem_realloc(f->routes, (shard + 1u) * sizeof(*f->routes));
    while (f->route_count <= shard)
        f->routes[f->route_count++] = (struct shard_route){NULL, 0, 0};
    return &f->routes[shard];
}

/* --- choosing a replica --- */

/* A replica in another site is no nearer than the primary, and a wrong guess there costs a second trip. */
static bool is_usable(const struct upstream *u) {
    if (u->round_trip_us && u->thread->conf->site && !upstream_is_down(u->primary)) return false;
    int64_t now_us = io_now_us(u->thread->io);
    const struct request *oldest = u->usual ? u->usual->first : NULL;
    if (u->progress.is_stalled || (oldest && now_us - oldest->sent_us > SLOW_US + u->round_trip_us))
        return false;
    return !upstream_is_down(u) && positions_are_told(u) && replica_lag_is_allowed(u);
}

static bool is_worth_a_guess(const struct upstream *u) {
    return u->progress.spared_until_us <= io_now_us(u->thread->io);
}

static void ask_stalled(struct upstream *u) {
    struct backend *b = u->progress.questions ? NULL : backend_shared(u, 0, 2);
    if (b) positions_ask(b, true);
}

static struct upstream *choose_replica(struct upstream *owner, const struct position *need) {
    unsigned turn = owner->turn++;
    for (unsigned i = 0; need->stream && i < owner->replica_count; i++) {
        struct upstream *u = owner->replicas[(turn + i) % owner->replica_count];
        if (u->progress.is_stalled) ask_stalled(u);
        owner->thread->stats.lagging_skipped += !replica_lag_is_allowed(u);
        if (is_usable(u) && (is_worth_a_guess(u) || position_covers(&u->progress.latest, need))) return u;
    }
    return NULL;
}

static void note_guess(struct upstream *u, bool was_right) {
    struct upstream_progress *p = &u->progress;
    if (was_right) {
        p->misses = 0;
    } else if (is_worth_a_guess(u) && ++p->misses > MISSES_FREE) {
        if (p->misses > MISSES_FREE + DOUBLINGS_MAX) p->misses = MISSES_FREE + DOUBLINGS_MAX;
        p->spared_until_us = io_now_us(u->thread->io) + (SPARED_US << (p->misses - MISSES_FREE));
    }
}

/* --- the order of a client's commands --- */

/* A lagging replica may serve a tracking client the old value after the invalidation. */
static bool may_go_to_replica(const struct client *c, const struct command_spec *spec) {
    if ((spec->flags & (COMMAND_READONLY | COMMAND_MAY_REPLICATE)) != COMMAND_READONLY) return false;
    if (spec->route != ROUTE_ONE_SLOT && spec->route != ROUTE_SPLIT) return false;
    if (!reads_suit_replicas(spec)) return false;
    return !(c->flags & CLIENT_READWRITE) && !c->tracker && !c->transaction;
}

/* A client that always has something in flight would never leave the primary unless it waits once. */
static bool should_wait_for_replica(struct client *c, int64_t place) {
    struct fresh_client *f = c->fresh;
    uint16_t shard = place < 0 ? TOPOLOGY_NONE : router_owner(&c->servers->router, (uint32_t)place);
    if (shard == TOPOLOGY_NONE) return false;
    const struct upstream *owner = servers_upstream(c->servers, shard);
    const struct shard_route *route = route_of(f, shard);
    if (!f->has_others && (route->flight != f->flight || route->server != owner)) return false;
    bool has_replica = false;
    for (unsigned i = 0; i < owner->replica_count; i++)
        has_replica |= is_usable(owner->replicas[i]) && is_worth_a_guess(owner->replicas[i]);
    if (!has_replica || !positions_are_told(owner) || ++f->followers <= f->followers_max) return false;
    if (f->followers_max < FOLLOWERS_MAX) f->followers_max *= 2;
    return true;
}

bool fresh_reads_wait(struct client *c, const struct command_spec *spec, int64_t place) {
    if (!fresh_reads_apply(c)) {
        if (c->first == NULL) fresh_reads_leave(c);
        return c->first != NULL;
    }
    struct fresh_client *f = state_of(c);
    if (c->first == NULL) {
        f->flight++;
        f->followers = 0;
        f->diverted_epoch = 0;
        f->has_others = f->has_replica_reads = f->diverted_apart = false;
    }
    f->is_replica_read = may_go_to_replica(c, spec);
    if (f->diverted_epoch) return true;
    if (f->is_replica_read) return c->first && should_wait_for_replica(c, place);
    f->has_others = true;
    f->followers = 0;
    return f->has_replica_reads;
}

/* --- replies --- */

static void answer(struct thread *t, struct request *r) {
    request_answer(t, r);
    request_let_go(t, r);
}

/* The replica's primary comes before the map's, so that diverted reads follow a moved slot in order. */
static void divert(struct client *c, struct backend *from, struct request *r) {
    struct fresh_client *f = c->fresh;
    struct fresh_request *fresh = fresh_of(r);
    struct upstream *u = from->upstream->primary;
    if (u == NULL) u = servers_owner(c->servers, r->place);
    struct backend *to = u ? backend_for_client(u, from->db, from->proto, from->conns_id, NULL) : NULL;
    if (f->diverted_epoch == 0) f->diverted_epoch = c->servers->epoch;
    f->diverted_apart |= f->diverted_epoch != c->servers->epoch;
    fresh->wait.at_replica = false;
    c->thread->stats.fresh_diverted++;
    if (to && !detour_applies(fresh->whole, from->conns_id)) {
        backend_send_on(to, from, r);
    } else if (u && redirect_may_wait(c->servers, r->place)) {
        struct buf text = {0};
        backend_read_back(from, r, &text);
        buf_clear(&r->reply);
        redirect_park(c, r, u, buf_slice(&text));
        buf_deinit(&text);
    } else {
        request_fail(c->thread, r, "CLUSTERDOWN shard '%s' is down, and its replica at %s has not caught up",
                     from->upstream->shard, from->upstream->at);
        request_let_go(c->thread, r);
    }
}

/* A replica's position goes back only with a full sync, so the one after the read is checked as well. Errors
 * such as MOVED and LOADING are the replica's own, and the others come from the primary again. */
static bool is_accepted(struct client *c, struct backend *b, const struct request *r,
                        const struct position *before, const struct position *after) {
    const struct fresh_request *fresh = fresh_of(r);
    bool has_caught_up = position_covers(before, &fresh->need) && position_covers(after, before);
    if (fresh->is_guess) note_guess(b->upstream, has_caught_up);
    /* A newer map may give the replica slots whose keys its stream has not brought yet. */
    bool has_same_map = after->map_epoch == fresh->need.map_epoch;
    return has_caught_up && has_same_map && !c->fresh->diverted_epoch && r->reply.len &&
           r->reply.ptr[0] != '-';
}

static void settle(struct backend *b, struct request *r, const struct position *before,
                   const struct position *after) {
    struct thread *t = b->upstream->thread;
    struct fresh_request *fresh = fresh_of(r);
    struct client *c = fresh->whole->client;
    if (c == NULL || c->fresh == NULL) {
        answer(t, r);
        return;
    }
    if (fresh->wait.at_replica && !(r->flags & REQUEST_MUTE) && !is_accepted(c, b, r, before, after)) {
        divert(c, b, r);
        return;
    }
    struct fresh_client *f = state_of(c);
    struct shard_route *route = route_of(f, fresh->shard);
    if (f->diverted_apart && r->serial < route->settled_serial) {
        request_fail(t, r, "TRYAGAIN shard '%s' changed its servers during this read", b->upstream->shard);
        request_let_go(t, r);
        return;
    }
    if (r->serial > route->settled_serial) route->settled_serial = r->serial;
    if (r->redirects || r->moved_us || r->serial <= f->marks_serial || c->epoch != c->servers->epoch)
        watermarks_lose(f->marks); /* the position may be another shard's */
    else
        watermarks_raise(f->marks, fresh->shard, after, fresh->sent_at);
    fresh->is_counted = true;
    if (fresh->is_read) (*(fresh->wait.at_replica ? &t->stats.fresh_replica : &t->stats.fresh_primary))++;
    answer(t, r);
}

void fresh_reads_replied(struct client *c, const struct request *r) {
    if (r->spec == NULL || r->spec->route == ROUTE_LOCAL || r->spec->flags & COMMAND_PUBSUB) return;
    if ((r->position_wait && fresh_of(r)->is_counted) || !fresh_reads_apply(c)) return;
    c->thread->stats.fresh_unplaced++;
    watermarks_lose(state_of(c)->marks);
}

void fresh_reads_note_unseen_writes(struct client *c) {
    watermarks_lose(state_of(c)->marks);
}

/* --- requests --- */

static struct fresh_request *attach(struct request *whole, struct request *r) {
    struct fresh_request *fresh = mem_alloc(sizeof(*fresh));
    *fresh = (struct fresh_request){.wait.settle = settle, .whole = whole};
    r->position_wait = &fresh->wait;
    r->piece = NULL; /* a reply cannot be taken back */
    return fresh;
}

void fresh_reads_split(struct request *whole) {
    attach(whole, whole)->is_counted = true;
}

/* A replica that the flight has used gets the read even if it will be diverted, which keeps the order. */
static struct backend *replica_backend(struct client *c, struct upstream *owner,
                                       struct fresh_request *fresh) {
    struct fresh_client *f = c->fresh;
    struct shard_route *route = route_of(f, fresh->shard);
    struct upstream *u = route->flight == f->flight ? route->server : choose_replica(owner, &fresh->need);
    struct backend *b = u && u != owner
                            ? backend_find_or_open_anyway(u, c->db, c->out.writer.proto, c->conns_id, NULL)
                            : NULL;
    route->flight = f->flight;
    route->server = b ? u : owner;
    if (b == NULL) return NULL;
    if (!replica_lag_is_allowed(u)) fresh->need.stream = 0;
    fresh->wait.at_replica = f->has_replica_reads = true;
    fresh->is_guess = fresh->need.stream && !position_covers(&u->progress.latest, &fresh->need);
    f->followers_max = FOLLOWERS_MIN;
    if (!position_covers(&b->position, &fresh->need)) positions_ask(b, true);
    return b;
}

struct backend *fresh_reads_route(struct request *whole, struct request *r, struct upstream **asked) {
    struct client *c = whole->client;
    struct fresh_client *f = c->fresh;
    struct credentials *as = client_credentials(c);
    uint16_t shard = router_owner(&c->servers->router, r->place);
    struct upstream *owner = *asked = servers_owner(c->servers, r->place);
    if (owner == NULL) return NULL;
    if (as == NULL) { /* a client's user may lack the right to ask for the position */
        struct fresh_request *fresh = attach(whole, r);
        fresh->shard = shard;
        fresh->is_read = r->spec->flags & COMMAND_READONLY;
        fresh->sent_at = watermarks_get(f->marks, shard, &owner->progress.latest, &fresh->need);
        struct backend *b = f->is_replica_read && !f->has_others ? replica_backend(c, owner, fresh) : NULL;
        if (b) return b;
    } else if (whole != r) {
        fresh_of(whole)->is_counted = false;
    }
    return backend_for_client(owner, c->db, c->out.writer.proto, c->conns_id, as);
}

void fresh_reads_refuse(struct request *r, const struct upstream *asked) {
    struct thread *t = r->client->thread;
    t->stats.refused_down++;
    if (r->position_wait) fresh_of(r)->is_counted = true; /* the error shows no data */
    if (asked)
        request_fail(t, r, "CLUSTERDOWN shard '%s' at %s is down: %s", asked->shard, asked->at,
                     asked->down_why);
    else
        request_fail(t, r, "CLUSTERDOWN Hash slot not served");
}
