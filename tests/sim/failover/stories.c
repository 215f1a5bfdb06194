/* See stories.h. */
#include "tests/sim/failover/stories.h"
#include "common/base/mem.h"
#include "server/guard/guard_int.h"
#include "tests/sim/failover/planted.h"
#include "tests/sim/failover/world.h"

struct cast {
    struct world *w;
    int primary, one, other; /* servers */
};

static struct cast begin(uint64_t seed, int promise) {
    struct cast c = {.w = world_begin(seed, (enum world_promise)promise)};
    c.primary = world_primary(c.w);
    c.one = (c.primary + 1 + (int)(seed % 2)) % SERVERS;
    c.other = (c.primary + 2 - (int)(seed % 2)) % SERVERS;
    return c;
}

/* All is well again, and must be right. */
static void end(struct cast *c, struct world_result *result) {
    world_suffer(c->w, 0);
    world_end(c->w, result->failure);
}

static unsigned place_of(const struct cast *c, int server) {
    return c->w->machines[server].place;
}

static void cut(const struct cast *c, unsigned a, unsigned b) {
    sim_link_cut(c->w->sim, a, b, true);
    sim_link_cut(c->w->sim, b, a, true);
}

static bool is_detached(const struct cast *c, int server) {
    const struct server *s = c->w->machines[server].server;
    return s->guard.store.now.fence_epoch > s->guard.group->epoch && s->repl.uplink.state < UPLINK_LOADING;
}

void story_restart_between(uint64_t seed, int promise, struct world_result *result) {
    struct cast c = begin(seed, promise);
    for (int i = 0; i < SENTINELS && c.w->failure[0] == 0; i++) {
        unsigned place = c.w->guardians[i].place;
        cut(&c, place, place_of(&c, c.primary));
        sim_link_delay(c.w->sim, place, place_of(&c, c.one), 100000);
        sim_link_delay(c.w->sim, place, place_of(&c, c.other), 100000);
    }
    for (int i = 0; i < 5000 && !(is_detached(&c, c.one) && is_detached(&c, c.other)); i++)
        world_run(c.w, 1000);
    if (!is_detached(&c, c.one) || !is_detached(&c, c.other)) world_blame(c.w, "nobody fails over");
    world_stop(c.w, c.one, END_KILLED);
    world_start(c.w, c.one);
    world_run(c.w, 2000000);
    end(&c, result);
}

void story_crash_together(uint64_t seed, int promise, struct world_result *result) {
    struct cast c = begin(seed - seed % 2, promise); /* whose servers sync each second */
    cut(&c, place_of(&c, c.primary), place_of(&c, c.other));
    world_run(c.w, 500000);
    world_stop(c.w, c.primary, END_POWER);
    world_stop(c.w, c.one, END_POWER);
    world_start(c.w, c.one);
    world_run(c.w, 3000000);
    end(&c, result);
}

void story_minority(uint64_t seed, int promise, struct world_result *result) {
    struct cast c = begin(seed, promise);
    unsigned near[] = {place_of(&c, c.primary), c.w->guardians[0].place};
    unsigned far[] = {place_of(&c, c.one), place_of(&c, c.other), c.w->guardians[1].place,
                      c.w->guardians[2].place};
    for (int i = 0; i < 2; i++)
        for (int k = 0; k < 4; k++)
            cut(&c, near[i], far[k]);
    world_run(c.w, 3000000);
    end(&c, result);
}

void story_late_renewals(uint64_t seed, int promise, struct world_result *result) {
    struct cast c = begin(seed, promise);
    unsigned primary = place_of(&c, c.primary);
    for (int i = 0; i < SENTINELS; i++)
        sim_link_delay(c.w->sim, c.w->guardians[i].place, primary, 2000000);
    world_run(c.w, 2500000);
    for (unsigned place = 1; place <= PLACES; place++)
        if (place != primary && place != PLACE_CLIENTS) cut(&c, place, primary);
    world_run(c.w, 3000000);
    end(&c, result);
}

void story_stranger(uint64_t seed, int promise, struct world_result *result) {
    static const char *const options[] = {"--appendfsync", "everysec", NULL};
    struct cast c = begin(seed, promise);
    struct machine stranger;
    machine_init(&stranger, c.w->sim, PLACES + 1, 7099);
    for (int i = 0; i < SENTINELS; i++)
        cut(&c, c.w->guardians[i].place, stranger.place);
    machine_start(&stranger, seed, &c.w->machines[c.primary], options);
    world_run(c.w, 1000000);
    cut(&c, place_of(&c, c.primary), place_of(&c, c.one));
    cut(&c, place_of(&c, c.primary), place_of(&c, c.other));
    world_run(c.w, 300000);
    machine_stop(&stranger, END_CLEAN);
    machine_deinit(&stranger);
    world_stop(c.w, c.primary, END_KILLED);
    world_run(c.w, 3000000);
    end(&c, result);
}

void story_ask_for_more(uint64_t seed, int promise, struct world_result *result) {
    struct cast c = begin(seed, promise);
    cut(&c, place_of(&c, c.primary), place_of(&c, c.other));
    world_run(c.w, 300000);
    sim_sentinel_set_acks(c.w->guardians[0].sentinel, 2);
    world_run(c.w, 1000000);
    world_stop(c.w, c.primary, END_KILLED);
    world_stop(c.w, c.one, END_KILLED);
    world_run(c.w, 3000000);
    end(&c, result);
}

void story_late_record(uint64_t seed, int promise, struct world_result *result) {
    struct cast c = begin(seed, promise);
    const struct guardian *late = &c.w->guardians[0];
    unsigned primary = place_of(&c, c.primary);
    sim_link_cut(c.w->sim, late->place, primary, true);
    sim_sentinel_set_acks(late->sentinel, 0);
    world_run(c.w, 200000);
    for (unsigned place = 1; place <= PLACES; place++)
        if (place != late->place) cut(&c, place, late->place);
    sim_sentinel_set_acks(c.w->guardians[1].sentinel, 1);
    world_run(c.w, 2000000);
    for (unsigned place = 1; place < PLACE_CLIENTS; place++)
        if (place != primary) cut(&c, place, primary);
    sim_link_cut(c.w->sim, late->place, primary, false);
    sim_link_cut(c.w->sim, primary, late->place, false);
    world_run(c.w, 3000000);
    end(&c, result);
}

/* A fourth sentinel joins; of the first three, only two hear the primary. Once `near` is removed and `last`
 * has heard of that, these two hear nobody else. */
void story_new_sentinels(uint64_t seed, int promise, struct world_result *result) {
    struct cast c =
        begin(seed - seed % 2, promise); /* a primary that need not sync goes on without its disk */
    struct world *w = c.w;
    struct io *primary = w->machines[c.primary].server->io;
    const unsigned place = PLACES + 1;
    struct buf disk = {0};
    struct guardian *first = &w->guardians[0], *near = &w->guardians[1], *last = &w->guardians[2];
    sim_disk_stand_still(primary, true);
    struct sim_sentinel *fourth =
        sim_sentinel_start(w->sim, seed, place, 26379 + SENTINELS, w->machines[c.primary].port, &disk);
    sim_sentinel_join(fourth, first->place, first->port);
    for (int i = 0; i < 200 && sim_sentinel_count(last->sentinel) == SENTINELS; i++)
        world_run(w, 50000);
    uint64_t configuration = sim_sentinel_configuration(last->sentinel);
    const unsigned deaf[] = {first->place, place, place_of(&c, c.one), place_of(&c, c.other)};
    for (int i = 0; i < 4; i++) {
        cut(&c, deaf[i], place_of(&c, c.primary));
        cut(&c, deaf[i], near->place);
    }
    cut(&c, last->place, near->place);
    sim_sentinel_remove(first->sentinel, near->sentinel);
    for (int i = 0; i < 5000 && sim_sentinel_configuration(last->sentinel) == configuration; i++)
        world_run(w, 1000);
    if (sim_sentinel_configuration(last->sentinel) == configuration) world_blame(w, "no sentinel is removed");
    for (int i = 0; i < 4; i++)
        cut(&c, deaf[i], last->place);
    world_run(w, 3000000);
    sim_disk_stand_still(primary, false);
    for (unsigned i = 1; i <= PLACES; i++) {
        sim_link_cut(w->sim, i, place, false);
        sim_link_cut(w->sim, place, i, false);
    }
    world_suffer(w, 0);
    sim_sentinel_stop(&fourth, w->sim);
    world_end(w, result->failure);
    buf_deinit(&disk);
}

static struct cast sleeper;

/* Whether a client waits for the primary's answer. */
static bool is_asked(const struct cast *c) {
    for (int i = 0; i < CLIENTS; i++) {
        const struct client *client = &c->w->clients[i];
        if (client->kind == CLIENT_WRITES && client->server == c->primary && client->asked) return true;
    }
    return false;
}

static void fall_asleep(struct guard *g) {
    struct machine *m = &sleeper.w->machines[sleeper.primary];
    if (g != &m->server->guard || !is_asked(&sleeper)) return;
    planted_pause = NULL;
    struct mem_account *own = mem_account_enter(m->outside);
    machine_pause(m, true);
    world_run(sleeper.w, 2000000);
    machine_pause(m, false);
    io_now_refresh(m->server->io);
    mem_account_enter(own);
}

void story_long_turn(uint64_t seed, int promise, struct world_result *result) {
    sleeper = begin(seed, promise);
    sleeper.w->careful = true;
    sleeper.w->patience_us = 5000000;
    planted_pause = fall_asleep;
    world_run(sleeper.w, 4000000);
    if (planted_pause) world_blame(sleeper.w, "nobody fell asleep");
    planted_pause = NULL;
    end(&sleeper, result);
}
