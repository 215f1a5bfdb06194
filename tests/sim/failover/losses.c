/* See losses.h. */
#include "tests/sim/failover/losses.h"
#include "server/coordination/guard/guard_int.h"

/* Whether every sentinel votes in the same set, and every server has stored that set. */
static bool sentinels_are_whole(const struct world *w) {
    for (int i = 0; i < SENTINELS; i++)
        if (w->sentinels[i].process == NULL || !sim_sentinel_is_voter(w->sentinels[i].process)) return false;
    const struct record *first = sim_sentinel_record(w->sentinels[0].process);
    for (int i = 0; i < SENTINELS + w->server_count; i++) {
        if (i >= SENTINELS && w->servers[i - SENTINELS].server == NULL) return false;
        const struct record *r = i < SENTINELS ? sim_sentinel_record(w->sentinels[i].process)
                                               : &w->servers[i - SENTINELS].server->guard.record;
        if (r->configuration != first->configuration || generation_compare(r->generation, first->generation))
            return false;
    }
    return first->sentinel_count == SENTINELS;
}

/* Whether the server has all its data, and counts towards quorums at its present address in every sentinel's
 * record. */
static bool server_is_whole(const struct world *w, int server) {
    const struct server *s = w->servers[server].server;
    if (s == NULL || s->guard.group == NULL || !s->guard.data_complete) return false;
    if (!guard_is_primary(&s->guard) && guard_member_state(&s->guard) != MEMBER_FOLLOWING) return false;
    for (int i = 0; i < SENTINELS; i++) {
        if (w->sentinels[i].process == NULL) return false;
        const struct record_group *g =
            record_group(sim_sentinel_record(w->sentinels[i].process), slice_of(s->guard.group->name));
        const struct record_member *m = g ? record_member(g, slice_of(s->guard.store.now.member)) : NULL;
        if (m == NULL || m->away || m->port != w->servers[server].port ||
            g->changed != s->guard.group->changed)
            return false;
    }
    return true;
}

bool losses_shard_is_whole(const struct world *w, int shard) {
    for (int i = shard * SHARD_SERVERS; world_shard_of(i) == shard; i++)
        if (!server_is_whole(w, i)) return false;
    return true;
}

void losses_update(struct world *w) {
    if (sentinels_are_whole(w)) w->losses.sentinels = 0;
    for (int shard = 0; shard < w->config.shards; shard++) {
        if (!losses_shard_is_whole(w, shard)) continue;
        w->losses.crashed[shard] = false;
        for (int i = shard * SHARD_SERVERS; world_shard_of(i) == shard; i++)
            w->losses.wiped[i] = false;
    }
}

/* The sentinels' configuration names the first server of each shard. */
static bool is_configured(int server) {
    return server % SHARD_SERVERS == 0;
}

bool losses_are_open(const struct world *w) {
    for (int i = 0; i < w->server_count; i++)
        if (w->losses.wiped[i]) return true;
    return w->losses.sentinels > 0;
}

bool losses_allow_crash(const struct world *w, int shard) {
    for (int i = shard * SHARD_SERVERS; world_shard_of(i) == shard; i++)
        if (w->losses.wiped[i]) return false;
    return true;
}

bool losses_allow_server_wipe(const struct world *w, int server) {
    return !w->losses.crashed[world_shard_of(server)] &&
           w->losses.sentinels <= (is_configured(server) ? 0 : 1);
}

bool losses_allow_sentinel_wipes(const struct world *w, int count) {
    for (int i = 0; i < w->server_count; i++)
        if (w->losses.wiped[i] && (is_configured(i) || w->losses.sentinels + count > 1)) return false;
    return true;
}
