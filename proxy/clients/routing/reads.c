/* Chooses the server for a read according to read-policy, and retries a failed read elsewhere. The choice
 * walks the few replicas of one shard, and is skipped for shards without replicas. */
#include "proxy/clients/routing/reads.h"
#include "common/base/panic.h"
#include "proxy/servers/cursors.h"
#include "proxy/servers/hints.h"
#include "proxy/servers/replica_lag.h"

#define OTHERS_MAX 5 /* limit on the retries of one read */

/* --- choosing a server --- */

bool reads_suit_replicas(const struct command_spec *spec) {
    return !cursors_apply(spec) && spec->id != CMD_TOUCH && spec->id != CMD_OBJECT_FREQ &&
           spec->id != CMD_OBJECT_IDLETIME;
}

static bool is_fit(const struct upstream *u) {
    return !u->ejected && u->down_until_us <= io_now_us(u->thread->io);
}

struct choice {
    struct upstream *of[TOPOLOGY_REPLICAS_MAX + 1];
    unsigned count;
};

static void add(struct choice *choice, struct upstream *u) {
    if (u->primary && !replica_lag_is_allowed(u))
        u->thread->stats.lagging_skipped++;
    else if (is_fit(u))
        choice->of[choice->count++] = u;
}

/* Leaves out other sites if a server in the proxy's own can answer, be it only the primary. */
static void prefer_own_site(struct choice *choice, const struct upstream *owner) {
    unsigned count = 0;
    for (unsigned i = 0; i < choice->count; i++)
        if (choice->of[i]->is_in_own_site) choice->of[count++] = choice->of[i];
    if (count || (owner->is_in_own_site && is_fit(owner))) choice->count = count;
}

static struct upstream *by_weight(const struct choice *choice) {
    uint32_t sum = 0;
    for (unsigned i = 0; i < choice->count; i++)
        sum += choice->of[i]->weight;
    if (sum == 0) return choice->of[0];
    uint32_t at = thread_random(choice->of[0]->thread) % sum;
    unsigned i = 0;
    while (at >= choice->of[i]->weight)
        at -= choice->of[i++]->weight;
    return choice->of[i];
}

/* Returns the server with the lowest cost. Ties are broken round-robin. */
static struct upstream *least(const struct choice *choice, unsigned turn,
                              uint64_t (*cost)(const struct upstream *u)) {
    struct upstream *best = NULL;
    for (unsigned i = 0; i < choice->count; i++) {
        struct upstream *u = choice->of[(turn + i) % choice->count];
        if (best == NULL || cost(u) < cost(best)) best = u;
    }
    return best;
}

static uint64_t outstanding(const struct upstream *u) {
    return u->outstanding;
}
static uint64_t distance(const struct upstream *u) {
    return u->latency_us ? u->latency_us : UINT64_MAX;
}

/* Rendezvous hashing on the client's address: when a server goes away, only its own clients move. */
static struct upstream *by_address(const struct choice *choice, const struct client *c) {
    struct upstream *best = NULL;
    uint64_t most = 0;
    for (unsigned i = 0; i < choice->count; i++) {
        uint64_t drawn = (c->address_hash ^ choice->of[i]->name_hash) * 0x9e3779b97f4a7c15u;
        drawn ^= drawn >> 32;
        if (best && drawn <= most) continue;
        best = choice->of[i];
        most = drawn;
    }
    return best;
}

/* Whom to ask for a read that `owner` is primary for. */
static struct upstream *reads_choose(struct upstream *owner, const struct client *c) {
    enum read_policy policy = (enum read_policy)owner->thread->conf->read_policy;
    struct choice choice = {.count = 0};
    if (c->flags & CLIENT_READWRITE || c->tracker)
        return owner; /* a lagging replica may serve the old value after the invalidation */
    if (policy == READ_FRESH) return owner; /* only fresh_reads.c can prove that a replica has caught up */
    if (policy == READ_PRIMARY) {
        if (!(c->flags & CLIENT_READONLY)) return owner;
        policy = READ_REPLICAS_FIRST;
    }
    for (unsigned i = 0; i < owner->replica_count; i++)
        add(&choice, owner->replicas[i]);
    if (policy != READ_REPLICAS_FIRST) add(&choice, owner);
    if (owner->thread->conf->site) prefer_own_site(&choice, owner);
    if (choice.count == 0) return owner;
    unsigned turn = owner->turn++;
    switch (policy) {
    case READ_WEIGHTED: return by_weight(&choice);
    case READ_LEAST_OUTSTANDING: return least(&choice, turn, outstanding);
    case READ_CLIENT_ADDRESS: return by_address(&choice, c);
    case READ_NEAREST: return least(&choice, turn, distance);
    default: return choice.of[turn % choice.count];
    }
}

/* The first server of the place is unavailable: returns a connection to the next one with a copy. */
static struct backend *next_holder(const struct client *c, uint32_t place, struct credentials *as,
                                   struct upstream **asked) {
    uint16_t shards[ROUTER_COPIES_MAX];
    for (unsigned count = router_owners(&c->servers->router, place, shards), i = 1; i < count; i++) {
        *asked = servers_upstream(c->servers, shards[i]);
        struct backend *b = backend_for_client(*asked, c->db, c->out.writer.proto, c->conns_id, as);
        if (b) return b;
    }
    return NULL;
}

struct backend *reads_backend(const struct client *c, const struct command_spec *spec, uint32_t place,
                              struct upstream **asked) {
    struct upstream *u = servers_owner(c->servers, place);
    bool reads = spec->flags & COMMAND_READONLY;
    struct credentials *as = client_credentials(c); /* replicas need not have the same users */
    if (u && unlikely(u->replica_count) && reads && !as && reads_suit_replicas(spec)) u = reads_choose(u, c);
    struct backend *b = u ? backend_for_client(u, c->db, c->out.writer.proto, c->conns_id, as) : NULL;
    *asked = u;
    return likely(b != NULL) || !reads || c->servers->router.copies == 1 ? b
                                                                         : next_holder(c, place, as, asked);
}

/* --- retrying on another server --- */

/* Returns a replica's primary, or the next server with a copy. If `was` has been ejected since the request
 * was sent, that is the first server that holds the place now. */
static struct upstream *other_holder(struct servers *s, const struct upstream *was, const struct request *r) {
    uint16_t shards[ROUTER_COPIES_MAX];
    if (was->primary) return was->primary;
    if (s->router.copies == 1 || r->place == REQUEST_NO_PLACE || !r->spec) return NULL;
    if (r->spec->route != ROUTE_ONE_SLOT && r->spec->route != ROUTE_SPLIT) return NULL;
    unsigned count = router_owners(&s->router, r->place, shards), next = 0;
    for (unsigned i = 0; i < count; i++)
        if (servers_upstream(s, shards[i]) == was) next = i + 1;
    while (next < count &&
           !hints_server_is_clear(s->thread, hints_server_id(s->map->shards[shards[next]].name)))
        next++; /* its copy may be stale */
    return next < count ? servers_upstream(s, shards[next]) : NULL;
}

bool reads_ask_other(struct backend *b, struct request *r) {
    struct thread *t = b->upstream->thread;
    if (!r->spec || !(r->spec->flags & COMMAND_READONLY) || r->redirects >= OTHERS_MAX || t->closing)
        return false;
    if (r->flags & REQUEST_PASSING) return false;
    struct upstream *other = other_holder(t->members[CREW_SERVERS], b->upstream, r);
    struct backend *to =
        other ? backend_for_client(other, b->db, b->proto, b->conns_id, b->credentials) : NULL;
    if (to == NULL) return false;
    r->redirects++;
    backend_send_on(to, b, r);
    return true;
}
