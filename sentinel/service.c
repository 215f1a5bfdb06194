#include "sentinel/service.h"
#include "common/base/clock.h"
#include "common/base/mem.h"
#include "sentinel/members/own_address.h"
#include "sentinel/members/shared.h"
#include <stdio.h>
#include <unistd.h>

#define TICK_US  50000
#define HURRY_US 1000   /* a connection was lost: is its server dead? */
#define LATE_US  100000 /* a tick that is later than that: this process stood still */

static int64_t now_of(const struct service *s) {
    return watch_now_us(&s->roster.watch);
}

/* --- what the controller asks for --- */

static void write_state(struct service *s) {
    if (!s->state_waits || s->store.busy) return;
    s->state_waits = false;
    store_write(&s->store, buf_slice(&s->state));
}

static void store_state(void *owner, struct slice state) {
    struct service *s = owner;
    buf_clear(&s->state);
    buf_append_slice(&s->state, state);
    s->state_waits = true;
    write_state(s);
}

static void stored(void *owner, bool ok) {
    struct service *s = owner;
    write_state(s);
    if (!s->stopping) controller_stored(s->controller, ok, now_of(s));
}

static void tell(void *owner, const char *id, const char *host, uint16_t port, struct slice message) {
    struct service *s = owner;
    if (s->stopping) return; /* else it would meet others again */
    if (host[0] && peers_find(&s->peers, slice_of(id)) == NULL)
        peers_meet(&s->peers, slice_of(id), slice_of(host), port);
    if (id[0])
        peers_send(&s->peers, id, message);
    else
        peers_send_to(&s->peers, host, port, message);
}

static void tell_peer(struct service *s, enum log_level level, const char *name, const struct peer *p,
                      const struct group_settings *g) {
    event_say(&s->events, level, name, g->name, "sentinel %s %s %u @ %s %s %u", p->id, p->host, p->port,
              g->name, g->host, g->port);
}

/* Whether the group's line has a name for the address of this member. */
static bool is_name_of(const struct service *s, const struct group_settings *g,
                       const struct record_member *m) {
    const struct server *named = roster_at(&s->roster, g, g->host, g->port);
    char host[IO_ADDR_TEXT_MAX];
    return named && g->port == m->port && strcmp(server_announced(named, host), m->host) == 0;
}

/* A group has another primary. One of Redis leads only once it was told to: clients hear of it then. */
static void switch_primary(struct service *s, const struct record_group *g) {
    struct group_settings *settings = settings_find(&s->options.settings, slice_of(g->name));
    const struct record_member *to = record_primary(g);
    if (settings == NULL || to == NULL ||
        (settings->port == to->port && strcmp(settings->host, to->host) == 0))
        return;
    const struct server *server = roster_find(&s->roster, to->id);
    if (server && server->kind == SERVER_REDIS && server->said.role != ROLE_PRIMARY) return;
    const char *promoter = controller_promoter(s->controller, g->name);
    const struct peer *p = peers_find(&s->peers, slice_of(promoter));
    if (!is_name_of(s, settings, to)) {
        if (p) tell_peer(s, LOG_LEVEL_WARNING, "+config-update-from", p, settings);
        event_switched(&s->events, g, settings, to, strcmp(promoter, s->peers.id) == 0);
    }
    settings_move(settings, to->host, to->port);
    s->desk.rewrites = true;
}

static void tell_members(struct service *s, const struct record_group *old, const struct record_group *g,
                         int quorum) {
    char more[24];
    snprintf(more, sizeof(more), "quorum %d", quorum);
    if (old == NULL) event_tell(&s->events, "+monitor", g, NULL, more);
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        bool known = old && record_member(old, slice_of(m->id));
        if (!known && m != record_primary(g)) event_tell(&s->events, "+slave", g, m, "");
    }
}

static void tell_removed(struct service *s, const struct record *before, const struct record *now) {
    for (unsigned i = 0; i < before->group_count; i++) {
        if (record_group_near(now, slice_of(before->groups[i].name), i)) continue;
        event_tell(&s->events, "-monitor", &before->groups[i], NULL, "");
        s->desk.rewrites = true;
    }
}

static void recorded(void *owner, const struct record *before, const struct record *now) {
    struct service *s = owner;
    if (s->stopping) return;
    struct buf version = {0};
    buf_printf(&version, "%llu", (unsigned long long)now->version);
    clients_publish(&s->clients, SLICE("+record"), buf_slice(&version)); /* proxies ask for it then */
    buf_deinit(&version);
    peers_record(&s->peers, before, now);
    tell_removed(s, before, now);
    roster_record(&s->roster, before, now);
    for (unsigned i = 0; i < now->group_count; i++) {
        const struct record_group *g = &now->groups[i],
                                  *old = record_group_near(before, slice_of(g->name), i);
        struct group_settings *settings = settings_find(&s->options.settings, slice_of(g->name));
        if (settings == NULL) continue;
        tell_members(s, old, g, settings->quorum);
        if (shared_take(&s->roster, settings, g)) s->desk.rewrites = true;
        if (old && old->epoch != g->epoch) {
            event_say(&s->events, LOG_LEVEL_NOTICE, "+new-epoch", g->name, "%llu",
                      (unsigned long long)g->epoch);
            roster_ask_soon(&s->roster, g->name);
        }
        switch_primary(s, g);
    }
}

static void adopt(void *owner, const struct record_group *g, const struct record_member *m,
                  struct slice text) {
    roster_adopt(&((struct service *)owner)->roster, m, text);
}
static void refuse(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch) {
    roster_refuse(&((struct service *)owner)->roster, g, m, epoch);
}
static void detach(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch) {
    roster_detach(&((struct service *)owner)->roster, g, m, epoch);
}
static void follow(void *owner, const struct record_group *g, const struct record_member *m, const char *host,
                   uint16_t port) {
    roster_follow(&((struct service *)owner)->roster, m, host, port);
}
static void happened(void *owner, const char *name, const struct record_group *g,
                     const struct record_member *m, const char *more) {
    struct service *s = owner;
    if (g == NULL) {
        event_say(&s->events, LOG_LEVEL_WARNING, name, NULL, "%s", more);
        return;
    }
    bool begins = strcmp(name, "+elected-leader") == 0, ends = strcmp(name, "+promoted-slave") == 0;
    if ((begins && s->events.dies_at_begin) || (ends && s->events.dies_at_end)) {
        log_warning(&s->log, "Simulated failure: this sentinel ends now");
        _exit(99);
    }
    event_tell(&s->events, name, g, m, more);
    if (strcmp(name, "+sdown") == 0 && m == record_primary(g)) roster_ask_soon(&s->roster, g->name);
}

static const struct controller_ops controller_ops = {.store = store_state,
                                                     .send = tell,
                                                     .record = recorded,
                                                     .adopt = adopt,
                                                     .fence = refuse,
                                                     .detach = detach,
                                                     .replicaof = follow,
                                                     .event = happened};

/* --- other sentinels --- */

/* Each sentinel watches all groups. */
static void tell_groups(struct service *s, enum log_level level, const char *name, const struct peer *p) {
    LIST_FOR(at, next, &s->options.settings.groups) {
        tell_peer(s, level, name, p, LIST_OWNER(at, struct group_settings, link));
    }
}

static void peer_met(void *owner, struct peer *p) {
    tell_groups(owner, LOG_LEVEL_NOTICE, "+sentinel", p);
}

static void peer_judged(void *owner, struct peer *p) {
    tell_groups(owner, LOG_LEVEL_WARNING, p->down ? "+sdown" : "-sdown", p);
}

static void peer_moved(void *owner, struct peer *p) {
    struct service *s = owner;
    LIST_FOR(at, next, &s->options.settings.groups) {
        const struct group_settings *g = LIST_OWNER(at, struct group_settings, link);
        event_say(&s->events, LOG_LEVEL_NOTICE, "+sentinel-address-switch", g->name,
                  "master %s %s %u ip %s port %u for %s", g->name, g->host, g->port, p->host, p->port, p->id);
    }
}

static const struct peers_ops peers_ops = {peer_met, peer_judged, peer_moved};

/* --- where we are --- */

static void be_at(struct service *s, const char *host) {
    snprintf(s->peers.address, sizeof(s->peers.address), "%s", host);
    s->peers.port = (uint16_t)options_port_for_others(&s->options);
    controller_set_address(s->controller, s->peers.address, s->peers.port);
}

static void locate(struct service *s) {
    char host[LOOKUP_HOST_MAX + 1];
    s->located = own_address_find(&s->roster, host);
    if (s->located) be_at(s, host);
}

/* --- servers --- */

static void server_up(void *owner, struct server *s) {
    struct service *service = LIST_OWNER(owner, struct service, founding);
    if (!service->located) locate(service);
    founding_up(owner, s);
}
static void server_heard(void *owner, struct server *s, struct slice hello) {
    founding_heard(owner, s, hello);
}
static void server_informed(void *owner, struct server *s) {
    struct service *service = LIST_OWNER(owner, struct service, founding);
    const struct record_group *g =
        record_group(controller_record(service->controller), slice_of(s->group->name));
    if (g) switch_primary(service, g);
}
static const struct roster_ops roster_ops = {server_up, server_heard, server_informed};

/* --- time --- */

static void decide_when_due(struct service *s) {
    int64_t at_us = controller_wakes_at(s->controller);
    if (at_us == INT64_MAX)
        io_timer_cancel(s->io, &s->decision);
    else
        io_timer_set(s->io, &s->decision, at_us + s->roster.watch.slept_us);
}

static void on_decision(struct io_timer *timer) {
    struct service *s = LIST_OWNER(timer, struct service, decision);
    if (!s->stopping) controller_tick(s->controller, now_of(s));
}

static void on_tick(struct io_timer *timer) {
    struct service *s = LIST_OWNER(timer, struct service, tick);
    int64_t now_us = io_now_us(s->io), late_us = now_us - s->ticked_us - TICK_US; /* less, when it hurried */
    if (late_us > LATE_US) s->roster.watch.slept_us += late_us;
    bool second = now_us / 1000000 != s->ticked_us / 1000000;
    s->ticked_us = now_us;
    io_timer_set(s->io, timer, now_us + TICK_US);
    s->roster.watch.hurries = false;
    roster_tend(&s->roster);
    peers_tend(&s->peers);
    if (s->stopping) return;
    founding_tend(&s->founding);
    if (!second) return;
    locate(s);
    clients_tend(&s->clients);
    tls_look_at_files(&s->options.tls);
    scripts_tend(&s->events.scripts);
}

/* --- life --- */

static bool create_controller(struct service *s) {
    struct buf state = {0}, error = {0};
    const struct options *o = &s->options;
    uint16_t port = (uint16_t)options_port_for_others(o);
    bool ok = store_open(&s->store, s->io, &s->log, ".", options_port(o), &state, stored, s);
    if (ok) {
        s->controller = controller_create(&controller_ops, s, buf_slice(&state), "127.0.0.1", port,
                                          rng_next(&s->rng), io_now_us(s->io), &error);
        if (s->controller == NULL)
            log_warning(&s->log,
                        "%s is damaged: %s. What this sentinel promised is lost with it, so it must not go "
                        "on under its name: remove the file, and it joins the others as a new one",
                        s->store.path[0].ptr, buf_cstr(&error));
    }
    if (s->controller) {
        memcpy(s->peers.id, controller_id(s->controller), SENTINEL_ID_LEN + 1);
        const struct record_sentinel *last =
            record_sentinel(controller_record(s->controller), slice_of(s->peers.id));
        be_at(s, last ? last->host : "127.0.0.1");
        locate(s);
        log_notice(&s->log, "Sentinel ID is %s", s->peers.id);
    }
    buf_deinit(&state);
    buf_deinit(&error);
    return s->controller != NULL;
}

bool service_start(struct service *s) {
    char error[160];
    struct io_config config = {.engine = s->world ? IO_ENGINE_SIM : (enum io_engine)s->options.io_engine,
                               .world = s->world};
    s->io = io_create(&config, error);
    if (s->io == NULL) {
        log_warning(&s->log, "No io: %s", error);
        return false;
    }
    rng_hex(&s->rng, s->run_id, 40);
    s->options.tls.log = &s->log;
    if (s->options.encrypts) s->options.settings.tls = &s->options.tls;
    s->started_us = s->ticked_us = io_now_us(s->io);
    clients_init(&s->clients, s->io, &s->log, &s->options.clients, &s->options.tls, &s->options.users,
                 command_run, &s->desk);
    s->events = (struct events){.log = &s->log, .clients = &s->clients, .settings = &s->options.settings};
    scripts_init(&s->events.scripts, s->io, &s->log, &s->clients);
    roster_init(&s->roster,
                &(struct roster_parts){.io = s->io, .log = &s->log, .pool = &s->clients.pool, .rng = &s->rng},
                &s->options.settings, &roster_ops, &s->founding);
    peers_init(&s->peers, s->io, &s->log, &s->clients.pool, &s->options.settings, &peers_ops, s);
    s->peers.own_login.password = s->options.clients.requirepass;
    io_timer_init(&s->tick, on_tick);
    io_timer_init(&s->decision, on_decision);
    struct acl_registry_parts users = {
        .log = &s->log, .files = s->files, .ops = &clients_users_ops, .owner = &s->clients};
    if (!acl_registry_start(&s->options.users, &users) || !clients_listen(&s->clients) ||
        !create_controller(s))
        return false;
    founding_init(&s->founding, &s->roster, &s->peers, s->controller, &s->log);
    s->desk = (struct desk){.io = s->io,
                            .log = &s->log,
                            .conf = s->conf,
                            .files = s->files,
                            .settings = &s->options.settings,
                            .clients = &s->clients,
                            .events = &s->events,
                            .roster = &s->roster,
                            .peers = &s->peers,
                            .controller = s->controller,
                            .run_id = s->run_id,
                            .started_us = s->started_us,
                            .loglevel = &s->options.loglevel};
    commands_init(&s->desk);
    roster_begin(&s->roster, s->controller);
    io_timer_set(s->io, &s->tick, s->started_us);
    log_notice(&s->log, "Ready to accept connections on port %d, with the %s engine",
               options_port(&s->options), io_engine_name(s->io));
    return true;
}

bool service_turn(struct service *s) {
    int64_t soon_us = io_now_us(s->io) + HURRY_US;
    if (s->roster.watch.hurries && s->tick.due_us > soon_us) io_timer_set(s->io, &s->tick, soon_us);
    decide_when_due(s);
    io_turn(s->io, -1);
    if (s->desk.rewrites) commands_save(&s->desk);
    if (s->desk.stops) service_stop(s);
    clients_flush(&s->clients);
    return !s->stopping || !clients_drained(&s->clients) || !roster_drained(&s->roster) ||
           !peers_drained(&s->peers) || s->store.busy;
}

void service_stop(struct service *s) {
    if (s->stopping) return;
    s->stopping = true;
    clients_close(&s->clients);
    roster_close(&s->roster);
    peers_close(&s->peers);
}

void service_deinit(struct service *s) {
    if (s->io == NULL) return;
    io_timer_cancel(s->io, &s->tick);
    io_timer_cancel(s->io, &s->decision);
    if (s->controller) controller_destroy(&s->controller);
    commands_deinit(&s->desk);
    scripts_deinit(&s->events.scripts);
    peers_deinit(&s->peers);
    roster_deinit(&s->roster);
    store_close(&s->store);
    buf_deinit(&s->state);
    clients_deinit(&s->clients);
    io_destroy(&s->io);
}
