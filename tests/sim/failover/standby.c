/* See standby.h. A site is 0 or 1 here. */
#include "tests/sim/failover/standby.h"
#include "common/sites/standby.h"
#include "server/coordination/guard/guard_int.h"
#include "tests/sim/failover/counters.h"
#include "tests/sim/failover/health.h"

#define WAIT_US     40000000
#define PATIENCE_US 15000000 /* of an operator, before a forced failover */
#define POLL_US     50000

#define FOR_EACH_AT(i, site) for (int i = (site) * SITE_SIZE; i < ((site) + 1) * SITE_SIZE; i++)

static int random_below(struct world *w, int limit) {
    return (int)rng_below(&w->rng, (uint64_t)limit);
}

bool standby_await(struct world *w, bool (*holds)(struct world *, int site), int site,
                   const char *otherwise) {
    for (int64_t us = 0; us < WAIT_US && w->failure[0] == '\0'; us += POLL_US) {
        if (holds(w, site)) return true;
        world_run(w, POLL_US);
    }
    world_fail(w, "%s", otherwise);
    return false;
}

/* --- the roles of the sites --- */

static bool is_main_site(struct world *w, int site) {
    int primary = world_primary(w, 0);
    if (primary < 0 || primary / SITE_SIZE != site) return false;
    for (int i = 0; i < 2 * SITE_SIZE; i++) {
        const struct record *r = sim_sentinel_record(w->sentinels[i].process);
        const struct guard *g = &w->servers[i].server->guard;
        if (!sites_is_standby(r, world_site_name(!site)) || !standby_is_settled(r, r->groups) ||
            r->sentinel_count != SITE_SIZE || r->standby_sentinel_count != SITE_SIZE ||
            sim_sentinel_is_voter(w->sentinels[i].process) != (i / SITE_SIZE == site) ||
            g->group->changed != r->groups->changed ||
            (i != primary && guard_member_state(g) != MEMBER_FOLLOWING))
            return false;
    }
    return true;
}

static bool has_roles(struct world *w, int unused) {
    return is_main_site(w, 0) || is_main_site(w, 1);
}

void standby_await_roles(struct world *w) {
    standby_await(w, has_roles, 0, "no site becomes the main one, with the other as its standby");
}

static bool names_standby(struct world *w, int site) {
    sim_sentinel_name_standby(w->sentinels[0].process, world_site_name(site));
    return sim_sentinel_record(w->sentinels[0].process)->standby[0] != '\0';
}

void standby_begin(struct world *w) {
    if (standby_await(w, names_standby, 1, "the standby site cannot be named")) standby_await_roles(w);
}

void standby_heal(struct world *w) {
    world_heal(w);
    for (int i = 0; i < w->server_count; i++)
        world_pause_server(w, i, false);
    for (int64_t us = 0; us < PATIENCE_US && world_primary(w, 0) < 0; us += POLL_US)
        world_run(w, POLL_US);
    if (world_primary(w, 0) >= 0 || !health_reports_newer_standby(w)) return;
    for (int i = 0; i < w->sentinel_count; i++) {
        if (!sim_sentinel_is_voter(w->sentinels[i].process)) continue;
        world_log(w, "sentinel %d is asked to force a failover", w->sentinels[i].port);
        sim_sentinel_forced_failover(w->sentinels[i].process, world_group_name(0));
        return;
    }
}

/* Ends all faults, and returns the main site. */
static int calm_down(struct world *w) {
    standby_heal(w);
    standby_await_roles(w);
    world_run(w, 3000000); /* a switch that was asked for may still begin */
    standby_await_roles(w);
    return is_main_site(w, 1);
}

/* --- faults --- */

static void set_links(struct world *w, int site, unsigned host,
                      void (*set)(struct world *, unsigned, unsigned)) {
    FOR_EACH_AT(i, site) {
        set(w, host, w->servers[i].host);
        set(w, w->servers[i].host, host);
        set(w, host, w->sentinels[i].host);
        set(w, w->sentinels[i].host, host);
    }
}

static void set_links_between_sites(struct world *w, void (*set)(struct world *, unsigned, unsigned)) {
    FOR_EACH_AT(i, 0) {
        set_links(w, 1, w->servers[i].host, set);
        set_links(w, 1, w->sentinels[i].host, set);
    }
}

void standby_cut_sites(struct world *w, int server) {
    set_links_between_sites(w, world_cut);
}

void standby_wipe_sentinels(struct world *w, int server) {
    FOR_EACH_AT(i, server / SITE_SIZE) {
        world_wipe_sentinel(w, &w->sentinels[i]);
    }
    FOR_EACH_AT(i, server / SITE_SIZE) {
        world_start_sentinel(w, &w->sentinels[i]);
    }
}

/* A switch begins only in a deployment that works, and is short. So it brings a fault of its own. */
void standby_switch(struct world *w, int server) {
    if (random_below(w, 2)) calm_down(w);
    for (int i = 0; i < w->sentinel_count; i++) {
        if (w->sentinels[i].process == NULL || !sim_sentinel_is_voter(w->sentinels[i].process)) continue;
        world_log(w, "sentinel %d is asked to switch sites", w->sentinels[i].port);
        sim_sentinel_switch_sites(w->sentinels[i].process);
        break;
    }
    world_run(w, random_below(w, random_below(w, 2) ? 10000 : 300000));
    int victim = random_below(w, 2 * SITE_SIZE);
    switch (random_below(w, 6)) {
    case 0: standby_cut_sites(w, server); break;
    case 1: standby_wipe_sentinels(w, victim); break;
    case 2: world_stop_sentinel(w, &w->sentinels[victim]); break;
    case 3: world_stop_server(w, world_primary(w, 0) < 0 ? victim : world_primary(w, 0), END_KILLED); break;
    default: break;
    }
}

static bool serves(struct world *w, int site) {
    return counters_checker.missing_service(w) == NULL && world_primary(w, 0) / SITE_SIZE == site;
}

static void await_service(struct world *w, int site, const char *otherwise) {
    counters_checker.expect_service(w);
    standby_await(w, serves, site, otherwise);
}

static bool has_register(struct world *w, int site) {
    const struct record *r = sim_sentinel_record(w->sentinels[(size_t)site * SITE_SIZE].process);
    return r->sentinel_count == SITE_SIZE && !record_group_is_rebuilt(r->groups);
}

static void rebuild_alone(struct world *w, int site) {
    standby_wipe_sentinels(w, site * SITE_SIZE);
    standby_await(w, has_register, site, "the main site does not rebuild its register without the standby");
}

void standby_lose(struct world *w, int server) {
    int site = calm_down(w), primary = world_primary(w, 0);
    if (w->failure[0]) return;
    standby_cut_sites(w, server);
    world_stop_server(w, primary, END_KILLED);
    await_service(w, site, "the main site does not fail over without the standby");
    world_start_server(w, primary);
    if (random_below(w, 2)) rebuild_alone(w, site);
}

static bool takes_over(struct world *w, int site) {
    return sim_sentinel_take_over(w->sentinels[(size_t)site * SITE_SIZE].process);
}

static bool is_fenced(struct world *w, int site) {
    FOR_EACH_AT(i, site) {
        if (!sites_is_standby(&w->servers[i].server->guard.record, world_site_name(site))) return false;
    }
    return true;
}

/* As the manual demands, clients are kept from the old site until it knows of the takeover. */
void standby_take_over(struct world *w, int server) {
    int old = calm_down(w), site = !old, primary = world_primary(w, 0);
    if (w->failure[0]) return;
    world_log(w, "a disaster strikes %s", world_site_name(old));
    world_cut_both(w, w->servers[primary].host,
                   w->servers[site * SITE_SIZE + random_below(w, SITE_SIZE)].host);
    world_run(w, random_below(w, 100000));
    standby_cut_sites(w, server);
    world_run(w, random_below(w, 300000));
    set_links(w, old, HOST_CLIENTS, world_cut);
    set_links(w, old, HOST_PROXY, world_cut);
    bool is_alive = random_below(w, 2);
    if (is_alive && random_below(w, 2)) rebuild_alone(w, old);
    if (is_alive && random_below(w, 2)) rebuild_alone(w, old);
    FOR_EACH_AT(i, old) {
        if (!is_alive) world_stop_sentinel(w, &w->sentinels[i]);
        if (!is_alive || i == primary) world_stop_server(w, i, END_KILLED);
    }
    world_run(w, 500000);
    counters_expect_only(w, site * SITE_SIZE, SITE_SIZE);
    if (!standby_await(w, takes_over, site, "the takeover does not end")) return;
    await_service(w, site, "the standby does not serve after its takeover");
    FOR_EACH_AT(i, old) {
        world_start_sentinel(w, &w->sentinels[i]);
        world_start_server(w, i);
    }
    world_run(w, random_below(w, 1000000));
    set_links_between_sites(w, world_restore_link);
    standby_await(w, is_fenced, old, "the old site is not fenced on its return");
}
