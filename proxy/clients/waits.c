/* See waits.h. */
#include "proxy/clients/waits.h"

#define OF_INPUT(wait) (REQUEST_STATES + (wait) - 1)

const char *const waits_names[WAITS_REASONS] = {
    [REQUEST_AWAITS_REPLY] = "reply",         [REQUEST_AWAITS_WRITES] = "signal",
    [REQUEST_AWAITS_OWNER] = "redirect",      [REQUEST_AWAITS_TURN] = "detour",
    [REQUEST_AWAITS_SHARD] = "shard",         [REQUEST_AWAITS_LOCK] = "lock",
    [REQUEST_AWAITS_INQUIRY] = "inquiry",     [OF_INPUT(WAIT_CAPACITY)] = "capacity",
    [OF_INPUT(WAIT_ORDER)] = "order",         [OF_INPUT(WAIT_OVERDUE)] = "overdue",
    [OF_INPUT(WAIT_ABANDONED)] = "abandoned", [OF_INPUT(WAIT_REPAIR)] = "repair",
    [OF_INPUT(WAIT_REGIONAL)] = "regional",   [OF_INPUT(WAIT_CLIENT_PAUSE)] = "pause",
    [OF_INPUT(WAIT_USERS)] = "users",         [OF_INPUT(WAIT_MAP)] = "map",
    [OF_INPUT(WAIT_DRAINED)] = "drain",
};

/* The command that asks must not count itself. */
static bool is_waiting(const struct request *r) {
    return !(r->flags & REQUEST_ANSWERED) && !(r->spec && r->spec->route == ROUTE_LOCAL);
}

/* Returns one bit for each reason for which the client waits. */
static unsigned reasons_of(const struct client *c) {
    unsigned reasons = c->wait ? 1u << OF_INPUT(c->wait) : 0;
    for (const struct request *r = c->first; r; r = r->next)
        if (is_waiting(r)) reasons |= 1u << r->state;
    return reasons;
}

void waits_count(const struct client *c, size_t counts[WAITS_REASONS]) {
    for (unsigned left = reasons_of(c); left; left &= left - 1)
        counts[__builtin_ctz(left)]++;
}

static unsigned shard_of(const struct client *c, const struct request *r) {
    if (r->state == REQUEST_AWAITS_SHARD || r->state == REQUEST_AWAITS_INQUIRY) return r->awaited_shard;
    return r->place == REQUEST_NO_PLACE ? TOPOLOGY_NONE : router_owner(&c->servers->router, r->place);
}

void waits_describe(const struct client *c, struct buf *out) {
    const struct topology *map = c->servers->map;
    const char *before = " wait=";
    for (unsigned left = reasons_of(c); left; left &= left - 1, before = ",")
        buf_printf(out, "%s%s", before, waits_names[__builtin_ctz(left)]);
    unsigned shard = c->first && is_waiting(c->first) ? shard_of(c, c->first) : TOPOLOGY_NONE;
    if (topology_has_shard(map, shard)) buf_printf(out, " wait-shard=%s", map->shards[shard].name);
}
