/* See world.h. */
#include "tests/sim/failover/world.h"
#include "common/base/mem.h"
#include "server/guard/guard_int.h"
#include "tests/sim/failover/planted.h"
#include "tests/unit/support/test.h"
#include <stdio.h>
#include <stdlib.h>

#define PEACE_US 10000000

void world_blame(struct world *w, const char *fmt, ...) {
    va_list args;
    if (w->failure[0]) return;
    va_start(args, fmt);
    vsnprintf(w->failure, sizeof(w->failure), fmt, args);
    va_end(args);
}

static void tell(const struct world *w, int port, const char *what) {
    if (getenv("TORC_TEST_LOG"))
        fprintf(stderr, "--- %.3f s: %d %s\n", (double)sim_now_us(w->sim) / 1e6, port, what);
}

/* --- servers --- */

static void start(struct world *w, int i, const struct machine *primary) {
    const char *const options[] = {"--appendfsync", w->synced ? "always" : "everysec",
                                   "--primary-needs-lease", w->leased ? "yes" : "no", NULL};
    tell(w, w->machines[i].port, "starts");
    machine_start(&w->machines[i], rng_next(&w->rng), primary, options);
}

void world_start(struct world *w, int server) {
    if (w->machines[server].server == NULL) start(w, server, NULL);
}

void world_stop(struct world *w, int server, enum machine_end how) {
    struct machine *m = &w->machines[server];
    if (m->server == NULL) return;
    tell(w, m->port, how == END_CLEAN ? "ends" : how == END_KILLED ? "is killed" : "loses its power");
    machine_stop(m, how);
}

int world_primary(const struct world *w) {
    int best = -1;
    for (int i = 0; i < SERVERS; i++) {
        const struct server *s = w->machines[i].server;
        if (s && guard_is_primary(&s->guard) &&
            (best < 0 || s->guard.epoch > w->machines[best].server->guard.epoch))
            best = i;
    }
    return best;
}

/* --- the others --- */

static void start_sentinel(struct world *w, int i) {
    struct guardian *g = &w->guardians[i];
    if (g->sentinel) return;
    tell(w, g->port, "starts");
    g->sentinel =
        sim_sentinel_start(w->sim, rng_next(&w->rng), g->place, g->port, w->machines[0].port, &g->disk);
}

static void stop_sentinel(struct world *w, int i) {
    struct guardian *g = &w->guardians[i];
    if (g->sentinel == NULL) return;
    tell(w, g->port, "ends");
    sim_sentinel_stop(&g->sentinel, w->sim);
}

/* It comes back as a new one, and takes its old place. Until it has, no other disk may be lost: two of three
 * remember. */
static void wipe_sentinel(struct world *w, int i) {
    uint64_t configuration = 0;
    for (int k = 0; k < SENTINELS; k++) {
        const struct sim_sentinel *s = w->guardians[k].sentinel;
        if (s == NULL || sim_sentinel_count(s) != SENTINELS) return;
        if (k && sim_sentinel_configuration(s) != configuration) return;
        configuration = sim_sentinel_configuration(s);
    }
    if (configuration == w->wiped) return;
    w->wiped = configuration;
    stop_sentinel(w, i);
    tell(w, w->guardians[i].port, "has lost its disk");
    buf_clear(&w->guardians[i].disk);
    start_sentinel(w, i);
}

static void start_proxy(struct world *w) {
    struct buf sentinels = {0};
    for (int i = 0; i < SENTINELS; i++)
        buf_printf(&sentinels, "%s127.0.0.%u:%d", i ? "," : "", w->guardians[i].place, w->guardians[i].port);
    sim_place(w->sim, PLACE_PROXY);
    w->proxy = sim_proxy_start(w->sim, buf_cstr(&sentinels));
    buf_deinit(&sentinels);
}

static void pause_proxy(struct world *w, bool paused) {
    if (w->proxy_paused == paused) return;
    tell(w, PROXY_PORT, paused ? "stands still" : "goes on");
    sim_proxy_pause(w->proxy, w->proxy_paused = paused);
}

void world_note_answer(struct world *w) {
    int64_t now_us = sim_now_us(w->sim);
    w->answers++;
    if (now_us - w->answered_us > w->longest_gap_us) w->longest_gap_us = now_us - w->answered_us;
    w->answered_us = now_us;
}

static void turn_clients(void *owner) {
    struct world *w = owner;
    io_turn(w->io, 2000);
    clients_turn(w);
}

/* --- the world --- */

void world_run(struct world *w, int64_t us) {
    sim_run_until(w->sim, sim_now_us(w->sim) + us);
}

static bool is_ready(const struct world *w) {
    for (int i = 0; i < SENTINELS; i++)
        if (sim_sentinel_count(w->guardians[i].sentinel) != SENTINELS ||
            sim_sentinel_members(w->guardians[i].sentinel) != SERVERS)
            return false;
    return world_primary(w) >= 0;
}

/* Everybody who writes is answered a few times. */
static bool all_are_answered(struct world *w, int64_t within_us) {
    uint64_t before[CLIENTS];
    clients_note(w, before);
    for (int64_t us = 0; us < within_us && !clients_are_answered(w, before, 10); us += 50000)
        world_run(w, 50000);
    return clients_are_answered(w, before, 10);
}

struct world *world_begin(uint64_t seed, enum world_promise promise) {
    struct world *w = mem_zalloc(sizeof(*w));
    char error[160];
    w->acks = promise == PROMISE_ONE_PRIMARY ? 0 : 1;
    w->leased = promise != PROMISE_WRITES;
    w->synced = seed % 2;
    w->patience_us = 300000;
    rng_seed(&w->rng, seed);
    planted_world = w->sim = sim_create(&(struct sim_config){.seed = seed, .job_max_us = 500});
    for (int i = 0; i < SERVERS; i++) {
        machine_init(&w->machines[i], w->sim, (unsigned)i + 1, 7000 + i);
        start(w, i, i ? &w->machines[0] : NULL);
    }
    sim_place(w->sim, PLACE_CLIENTS);
    w->io = io_create(&(struct io_config){.engine = IO_ENGINE_SIM, .world = w->sim}, error);
    for (int i = 0; i < SENTINELS; i++) {
        w->guardians[i].port = 26379 + i;
        w->guardians[i].place = (unsigned)(SERVERS + i + 1);
        start_sentinel(w, i);
    }
    for (int i = 0; i < 300 && !is_ready(w); i++)
        world_run(w, 100000);
    if (!is_ready(w)) world_blame(w, "the sentinels do not come together");
    if (w->acks) sim_sentinel_set_acks(w->guardians[0].sentinel, w->acks);
    start_proxy(w);
    world_run(w, 2000000);
    clients_init(w);
    sim_set_turn(w->io, turn_clients, w);
    if (!all_are_answered(w, PEACE_US)) world_blame(w, "not all are answered at the start");
    w->longest_gap_us = 0;
    return w;
}

/* --- what happens --- */

static void pause_server(struct world *w, int i, bool paused) {
    struct machine *m = &w->machines[i];
    if (m->server == NULL || m->paused == paused) return;
    tell(w, m->port, paused ? "stands still" : "goes on");
    machine_pause(m, paused);
}

static void cut(struct world *w, unsigned from, unsigned to) {
    char text[64];
    if (from == to) return;
    snprintf(text, sizeof(text), "is cut off, on its way to %u", to);
    tell(w, (int)from, text);
    sim_link_cut(w->sim, from, to, true);
}

/* Into two parts that hear nothing of each other, or one of them does. */
static void divide(struct world *w) {
    uint64_t side = rng_next(&w->rng);
    bool deaf = rng_below(&w->rng, 4) == 0;
    for (unsigned from = 1; from <= PLACES; from++)
        for (unsigned to = 1; to <= PLACES; to++)
            if ((side >> from & 1) && !(side >> to & 1)) {
                cut(w, from, to);
                if (!deaf) cut(w, to, from);
            }
}

/* Between two, one way or both ways, or slow; or one hears nobody but its clients, who would believe it. */
static void trouble_links(struct world *w, unsigned from) {
    unsigned to = 1 + (unsigned)rng_below(&w->rng, PLACES);
    switch (rng_below(&w->rng, 4)) {
    case 0:
        cut(w, from, to);
        if (rng_below(&w->rng, 2)) cut(w, to, from);
        break;
    case 1: cut(w, to, from); break;
    case 2:
        if (from == to) break;
        tell(w, (int)from, "is slow to somebody");
        sim_link_delay(w->sim, from, to, (uint32_t)rng_below(&w->rng, 300000));
        break;
    default:
        for (unsigned place = 1; place <= PLACES; place++) {
            if (place == PLACE_CLIENTS) continue;
            cut(w, from, place);
            cut(w, place, from);
        }
    }
}

static void mend_links(struct world *w) {
    tell(w, 0, "all links are whole");
    for (unsigned from = 1; from <= PLACES; from++) {
        for (unsigned to = 1; to <= PLACES; to++) {
            if (from == to) continue;
            sim_link_cut(w->sim, from, to, false);
            sim_link_delay(w->sim, from, to, 0);
        }
    }
}

/* It comes back at a new address, or at that of another dead one, which gets its old one. */
static void move(struct world *w, int i) {
    struct machine *m = &w->machines[i], *other = &w->machines[(i + 1) % SERVERS];
    world_stop(w, i, END_KILLED);
    unsigned place = m->place;
    int port = m->port;
    tell(w, port, "moves");
    if (other->server) {
        m->port += 10;
    } else {
        m->place = other->place, m->port = other->port;
        other->place = place, other->port = port;
    }
    world_start(w, i);
}

static void something_happens(struct world *w) {
    int i = (int)rng_below(&w->rng, SERVERS), primary = world_primary(w);
    if (primary >= 0 && rng_below(&w->rng, 2)) i = primary;
    struct machine *m = &w->machines[i];
    switch (rng_below(&w->rng, 14)) {
    case 0:
    case 1: m->server ? world_stop(w, i, END_KILLED) : world_start(w, i); break;
    case 2: m->server ? world_stop(w, i, END_POWER) : world_start(w, i); break;
    case 3: pause_server(w, i, !m->paused); break;
    case 4:
        i = (int)rng_below(&w->rng, SENTINELS);
        if (rng_below(&w->rng, 3) == 0)
            wipe_sentinel(w, i);
        else
            w->guardians[i].sentinel ? stop_sentinel(w, i) : start_sentinel(w, i);
        break;
    case 5:
        if (w->guardians[0].sentinel) sim_sentinel_hand_over(w->guardians[0].sentinel);
        break;
    case 6: trouble_links(w, m->place); break;
    case 7: trouble_links(w, 1 + (unsigned)rng_below(&w->rng, PLACES)); break;
    case 8:
    case 9: divide(w); break;
    case 10: pause_proxy(w, !w->proxy_paused); break;
    case 11: move(w, i); break;
    default: /* most are well at most times */
        mend_links(w);
        pause_proxy(w, false);
        for (int k = 0; k < SERVERS; k++)
            world_start(w, k);
        for (int k = 0; k < SENTINELS; k++)
            start_sentinel(w, k);
    }
}

/* For who looks into it: what each could prove. */
static void describe(const struct world *w) {
    for (int i = 0; i < SERVERS && getenv("TORC_TEST_LOG"); i++) {
        const struct server *s = w->machines[i].server;
        fprintf(stderr,
                "    %d: %s, epoch %llu, record %llu, led %llu, synced %d, whole %d, stream %.16s at %llu\n",
                w->machines[i].port, member_state_name(guard_member_state(&s->guard)),
                (unsigned long long)guard_epoch(&s->guard), (unsigned long long)s->guard.record.version,
                (unsigned long long)s->guard.store.now.primary_epoch, s->guard.store.now.synced,
                s->guard.data_complete, s->repl.stream.id, (unsigned long long)s->repl.stream.applied);
    }
}

static bool all_follow(const struct world *w) {
    for (int i = 0; i < SERVERS; i++)
        if (i != world_primary(w) && guard_member_state(&w->machines[i].server->guard) != MEMBER_FOLLOWING)
            return false;
    return true;
}

static void peace(struct world *w) {
    tell(w, 0, "peace");
    mend_links(w);
    pause_proxy(w, false);
    for (int i = 0; i < SERVERS; i++) {
        world_start(w, i);
        pause_server(w, i, false);
    }
    for (int i = 0; i < SENTINELS; i++)
        start_sentinel(w, i);
    if (!all_are_answered(w, PEACE_US) && world_primary(w) < 0) {
        tell(w, 0, "an operator chooses");
        describe(w);
        w->forced = true;
        clients_forgive(w);
        sim_sentinel_force(w->guardians[0].sentinel);
    }
    if (!all_are_answered(w, PEACE_US)) world_blame(w, "not all are answered, though all are back");
    for (int64_t us = 0; us < PEACE_US && !all_follow(w); us += 50000)
        world_run(w, 50000);
    if (!all_follow(w)) world_blame(w, "a server does not find back to its group");
    if (w->reads == 0) world_blame(w, "nobody reads");
    clients_check(w);
}

void world_suffer(struct world *w, int events) {
    for (; events && w->failure[0] == 0; events--) {
        world_run(w, 20000 + (int64_t)rng_below(&w->rng, rng_below(&w->rng, 2) ? 200000 : 3000000));
        something_happens(w);
    }
    if (w->failure[0] == 0) peace(w);
}

void world_end(struct world *w, char *failure) {
    w->quiet = true;
    clients_close(w);
    sim_proxy_stop(&w->proxy);
    for (int i = 0; i < SENTINELS; i++) {
        stop_sentinel(w, i);
        buf_deinit(&w->guardians[i].disk);
    }
    for (int i = 0; i < SERVERS; i++) {
        world_stop(w, i, END_CLEAN);
        machine_deinit(&w->machines[i]);
    }
    io_destroy(&w->io);
    sim_destroy(&w->sim);
    memcpy(failure, w->failure, sizeof(w->failure));
    mem_free(w);
}
