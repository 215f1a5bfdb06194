/* All servers have the same site, but a wrapper makes replicas name another one to their primary. */
#include "tests/sim/failover/relays.h"
#include "server/repl/replica/uplink_int.h"
#include "tests/sim/failover/planted.h"
#include "tests/sim/failover/world.h"
#include <stdio.h>
#include <stdlib.h>

#define STEP_US     1000
#define PATIENCE_US 30000000
#define GAP_MAX_US  800000 /* a write waits one second for its acknowledgements */

static bool wanted, used;

static bool is_on(void) {
    return wanted || getenv("TORC_SIM_RELAYS");
}

const char *relays_site(void) {
    return is_on() ? "near" : "";
}

typeof(uplink_queue_site_option) __real_uplink_queue_site_option, __wrap_uplink_queue_site_option;
void __wrap_uplink_queue_site_option(struct connection *c, const char *name, const char *value) {
    __real_uplink_queue_site_option(c, name, is_on() && strcmp(value, "near") == 0 ? "far" : value);
}

typeof(uplink_take_note) __real_uplink_take_note, __wrap_uplink_take_note;
void __wrap_uplink_take_note(struct uplink *u, struct slice line) {
    __real_uplink_take_note(u, line);
    used |= u->far.primary && u->state == UPLINK_UP;
    if (planted == PLANT_STALE_RELAY) u->far.relay_offset = 0;
}

void relays_run(seeds_world world, uint64_t seed, int variant, struct world_result *result) {
    wanted = true;
    used = false;
    world(seed, variant, result);
    if (!used && !result->failure[0]) snprintf(result->failure, FAILURE_MAX, "no replica has used a relay");
    wanted = false;
}

/* --- scenarios --- */

struct roles {
    int primary, relay, follower;
};

static struct repl *repl_of(const struct world *w, int server) {
    return &w->servers[server].server->repl;
}

static bool wait_for_relay(struct world *w, struct roles *roles) {
    for (int64_t us = 0; us < PATIENCE_US && !w->failure[0]; us += STEP_US) {
        int primary = world_primary(w, 0);
        for (int i = 0; i < SHARD_SERVERS && primary >= 0; i++) {
            if (repl_of(w, i)->uplink.far.primary == NULL || repl_of(w, i)->uplink.state != UPLINK_UP)
                continue;
            int next = world_next_in_shard(i);
            *roles = (struct roles){primary, next == primary ? world_next_in_shard(next) : next, i};
            return true;
        }
        world_run(w, STEP_US);
    }
    world_fail(w, "no replica takes a relay");
    return false;
}

enum relay_fault {
    RELAY_KILLED,
    RELAY_PAUSED,
    RELAY_CUT_FROM_PRIMARY,
    RELAY_CUT_FROM_FOLLOWER,
    RELAY_FAULTS
};

static void fail_relay(struct world *w, struct roles roles, enum relay_fault fault) {
    int other = fault == RELAY_CUT_FROM_PRIMARY ? roles.primary : roles.follower;
    if (fault == RELAY_KILLED)
        world_stop_server(w, roles.relay, END_KILLED);
    else if (fault == RELAY_PAUSED)
        world_pause_server(w, roles.relay, true);
    else
        world_cut_both(w, w->servers[roles.relay].host, w->servers[other].host);
}

static void failing_relay(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = world_create(seed, (struct world_config){.safeguards = safeguards, .shards = 1});
    struct roles roles;
    for (enum relay_fault fault = 0; fault < RELAY_FAULTS && wait_for_relay(w, &roles); fault++) {
        const struct uplink *u = &repl_of(w, roles.follower)->uplink;
        uint64_t attempts = u->stats.attempts_total;
        w->longest_gap_us = 0;
        fail_relay(w, roles, fault);
        world_run(w, 1500000);
        if (u->far.primary || u->state != UPLINK_UP || u->stats.attempts_total != attempts)
            world_fail(w, "after fault %d, the follower has not gone on with its primary", fault);
        if (w->longest_gap_us > GAP_MAX_US || sim_now_us(w->sim) - w->last_ack_us > GAP_MAX_US)
            world_fail(w, "fault %d has held up writes", fault);
        world_recover(w);
    }
    world_destroy(w, result->failure);
}

void scenario_failing_relay(uint64_t seed, int safeguards, struct world_result *result) {
    relays_run(failing_relay, seed, safeguards, result);
}

/* Without the follower's later acknowledgements, the primary does not see that it overtakes the relay. */
static void overtake_relay(struct world *w, struct roles roles) {
    struct repl *follower = repl_of(w, roles.follower);
    unsigned primary_host = w->servers[roles.primary].host;
    world_cut_both(w, w->servers[roles.relay].host, w->servers[roles.follower].host);
    for (int64_t us = 0; us < PATIENCE_US && follower->uplink.far.primary; us += STEP_US)
        world_run(w, STEP_US);
    world_heal(w);
    world_run(w, 1600000); /* the primary assigns a relay again after two seconds */
    sim_link_delay(w->sim, w->servers[roles.follower].host, primary_host, 800000);
    world_run(w, 200000);
    world_cut(w, primary_host, w->servers[roles.relay].host);

    bool was_assigned = false;
    for (int64_t us = 0; us < 2000000; us += STEP_US) {
        uint64_t before = follower->stream.applied;
        world_run(w, STEP_US);
        was_assigned |= follower->uplink.far.primary && repl_of(w, roles.relay)->stream.applied < before;
        if (follower->stream.applied < before) world_fail(w, "the follower has taken older data");
    }
    if (!was_assigned) world_fail(w, "the follower was not given the stale relay");
}

static void stale_relay(uint64_t seed, int safeguards, struct world_result *result) {
    struct world *w = world_create(seed, (struct world_config){.safeguards = safeguards, .shards = 1});
    struct roles roles;
    if (wait_for_relay(w, &roles)) overtake_relay(w, roles);
    world_recover(w);
    world_destroy(w, result->failure);
}

void scenario_stale_relay(uint64_t seed, int safeguards, struct world_result *result) {
    relays_run(stale_relay, seed, safeguards, result);
}
