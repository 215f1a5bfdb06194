/* See slot_owners.h. */
#include "tests/sim/failover/slot_owners.h"
#include "common/base/mem.h"
#include "tests/sim/failover/client.h"
#include "tests/sim/failover/operator.h"
#include "tests/sim/failover/plans.h"
#include <stdio.h>

#define PAUSE_US  60000
#define VIA_PROXY (-1)

struct probe {
    struct client client;
    int server;                      /* or VIA_PROXY */
    unsigned min_tenure[RANGES_MAX]; /* slot_owners.tenure when the batch was sent */
    unsigned correct_replies;        /* in a row, by the owners that the operator has confirmed */
};

struct slot_owners {
    struct probe probes[SERVERS_MAX + 1];
    /* For each range, the earliest position in its list of owners that explains all acknowledgements so far.
     */
    unsigned tenure[RANGES_MAX];
};

static struct probe *probe_of(struct client *c) {
    return LIST_OWNER(c, struct probe, client);
}

static void choose_target(struct client *c) {
    if (probe_of(c)->server == VIA_PROXY)
        client_target_proxy(c);
    else
        client_target_server(c, probe_of(c)->server);
}

static unsigned write_batch(struct client *c) {
    const struct world *w = c->world;
    memcpy(probe_of(c)->min_tenure, w->slot_owners->tenure, sizeof(w->slot_owners->tenure));
    /* The keys expire, because SENTINEL HEALTH reports keys that a move of slots has left behind. */
    for (int range = 0; range < operator_range_count(w); range++)
        buf_printf(&c->out, "SET %sprobe 1 PX 100\r\n", operator_hash_tag(w, range));
    return (unsigned)operator_range_count(w);
}

static void check_acknowledgement(const struct probe *p, int range) {
    struct world *w = p->client.world;
    int shard = world_shard_of(p->server), owner;
    unsigned tenure = p->min_tenure[range];
    while ((owner = operator_owner(w, range, tenure)) >= 0 && owner != shard)
        tenure++;
    if (owner >= 0) {
        if (tenure > w->slot_owners->tenure[range]) w->slot_owners->tenure[range] = tenure;
        return;
    }
    owner = operator_owner(w, range, p->min_tenure[range]);
    world_fail(w, "the slot of %s has two owners: server %d of %s takes a write after %s has taken over",
               operator_hash_tag(w, range), p->client.port, world_group_name(shard),
               owner < 0 ? "no group" : world_group_name(owner));
}

/* Whether this is the reply that a settled deployment gives. */
static bool is_correct(const struct probe *p, int range, const struct resp_token *reply) {
    const struct world *w = p->client.world;
    int primary = operator_is_idle(w) ? world_primary(w, operator_latest_owner(w, range)) : -1;
    if (primary < 0) return false;
    if (p->server == VIA_PROXY || p->server == primary) return reply->type == '+';
    char address[40];
    size_t len = (size_t)snprintf(address, sizeof(address), " 127.0.0.%u:%d", w->servers[primary].host,
                                  w->servers[primary].port);
    return reply->type == '-' && reply->text.len > len && memcmp(reply->text.ptr, "MOVED", 5) == 0 &&
           memcmp(reply->text.ptr + reply->text.len - len, address, len) == 0;
}

static void on_reply(struct client *c, const struct resp_token *reply) {
    struct probe *p = probe_of(c);
    int range = operator_range_count(c->world) - 1 - (int)c->pending;
    if (c->world->config.migrations) plans_note_owners(c->world);
    /* A reply through the proxy does not tell which shard took the write. */
    if (reply->type == '+' && p->server != VIA_PROXY) check_acknowledgement(p, range);
    p->correct_replies = is_correct(p, range, reply) ? p->correct_replies + 1 : 0;
}

static const struct client_ops ops = {choose_target, write_batch, on_reply, NULL};

static void start(struct world *w) {
    w->slot_owners = mem_zalloc(sizeof(*w->slot_owners));
    for (int i = 0; i <= w->server_count; i++) {
        struct probe *p = &w->slot_owners->probes[i];
        p->server = i < w->server_count ? i : VIA_PROXY;
        client_start(&p->client, w, &ops, PAUSE_US);
    }
}

static void expect_service(struct world *w) {
    for (int i = 0; i <= w->server_count; i++)
        w->slot_owners->probes[i].correct_replies = 0;
}

static const char *missing_service(const struct world *w) {
    if (!operator_is_idle(w)) return "the sentinels do not confirm a change of slots";
    for (int i = 0; i <= w->server_count; i++) {
        const struct probe *p = &w->slot_owners->probes[i];
        if (p->correct_replies >= (unsigned)operator_range_count(w)) continue;
        return p->server == VIA_PROXY ? "the proxy does not serve every slot"
                                      : "a server neither serves a slot nor redirects to its owner";
    }
    return NULL;
}

static void destroy(struct world *w) {
    mem_free(w->slot_owners);
}

const struct checker slot_owners_checker = {.needs_cluster = true,
                                            .start = start,
                                            .expect_service = expect_service,
                                            .missing_service = missing_service,
                                            .destroy = destroy};
