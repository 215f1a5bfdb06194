/* Connects the sentinel's modules and runs the event loop.
 *
 * The controller has no io and no clock. This file implements its callbacks (store the state, send to a
 * peer, send to a server, emit an event) and drives it with two timers: `tick` runs the periodic work of
 * all modules every 50 ms, and `decision` fires at the controller's next deadline. While the controller
 * rests, both run in a turn that a heartbeat has caused anyway, so neither timer fires.
 *
 * A tick that comes very late shows that the process was stalled. The stalled time is subtracted from the
 * controller's clock, so that servers are not blamed for silence that the sentinel could not observe.
 *
 * Shutdown closes all connections, then keeps the loop turning until they and the last state write are
 * done. */
#include "sentinel/service.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include "common/sites/standby.h"
#include "sentinel/control/controller.h"
#include "sentinel/health/health.h"
#include "sentinel/members/announcement.h"
#include "sentinel/members/failure_reports.h"
#include "sentinel/members/own_address.h"
#include "sentinel/members/shared_settings.h"
#include "sentinel/members/withdrawal.h"
#include <stdio.h>
#include <unistd.h>

#define TICK_US 50000
/* A tick may be delayed this long to coincide with the next decision, because one wake-up for both costs less
 * than two. */
#define TICK_SLACK_US 5000
/* Delay of the next tick after a lost connection, to learn quickly whether the server is dead. */
#define EARLY_TICK_US 1000
#define STALL_US      100000 /* a tick that is this late means that the process was stalled */

static int64_t now_of(const struct service *s) {
    return watch_now_us(&s->monitored.watch);
}

/* --- controller callbacks --- */

/* The controller starts a write only after the previous one has completed. Otherwise a completion could be
 * taken for that of a newer state, and a promise would be sent before it is durable. */
static void store_state(void *owner, struct slice state) {
    struct service *s = owner;
    must(!s->store.busy);
    store_write(&s->store, state);
}

static void stored(void *owner, bool ok) {
    struct service *s = owner;
    must(!s->store.busy);
    if (!s->stopping) controller_stored(s->controller, ok, now_of(s));
}

static void send_to_peer(void *owner, const char *id, const char *host, uint16_t port, struct slice message) {
    struct service *s = owner;
    if (s->stopping) return; /* sending would recreate peers that were just closed */
    if (host[0] && peers_find(&s->peers, slice_of(id)) == NULL)
        peers_learn(&s->peers, slice_of(id), slice_of(host), port);
    if (id[0])
        peers_send(&s->peers, id, message);
    else
        peers_send_to(&s->peers, host, port, message);
}

static void emit_peer_event(struct service *s, enum log_level level, const char *name, const struct peer *p,
                            const struct group_settings *g) {
    event_emit(&s->events, level, name, g->name, "sentinel %s %s %u @ %s %s %u", p->id, p->host, p->port,
               g->name, g->host, g->port);
}

/* Whether this address from the group's configuration resolves to the member's. */
static bool is_name_of(const struct service *s, const struct group_settings *g, const char *name,
                       uint16_t port, const struct record_member *m) {
    const struct server *named = monitored_find_at(&s->monitored, g, name, port);
    char host[IO_ADDR_TEXT_MAX];
    return named && port == m->port && strcmp(server_announced_host(named, host), m->host) == 0;
}

/* At a start, the `monitor` line may name the recorded primary before that name has been looked up. */
static bool is_unknown_name(const struct service *s, const struct group_settings *settings,
                            const struct record_group *g) {
    const struct server *named = monitored_find_at(&s->monitored, settings, settings->host, settings->port);
    return named && named->commands.addr.len == 0 && lookup_is_name(settings->host) &&
           record_member_at(g, settings->host, settings->port) == NULL;
}

static void note_name_of_primary(struct service *s, struct group_settings *g, const struct record_member *m) {
    for (struct known_replica *k = g->replicas; k; k = k->next) {
        bool is_primary =
            g->port == m->port && lookup_is_name(k->host) && is_name_of(s, g, k->host, k->port, m);
        s->file_lacks_record |= is_primary != k->is_primary;
        k->is_primary = is_primary;
    }
}

/* Announces a new primary to clients and updates the group's `monitor` line. A Redis server is announced
 * only after its INFO shows that it has executed REPLICAOF NO ONE. */
static void switch_primary(struct service *s, const struct record_group *g) {
    struct group_settings *settings = settings_find(&s->options.settings, slice_of(g->name));
    const struct record_member *to = record_primary(g);
    if (settings == NULL || to == NULL) return;
    if (settings->port == to->port && strcmp(settings->host, to->host) == 0) {
        note_name_of_primary(s, settings, to);
        return;
    }
    const struct server *server = monitored_find(&s->monitored, to->id);
    if (server && server->kind == SERVER_REDIS && server->info.role != ROLE_PRIMARY) return;
    const char *promoter = controller_promoter(s->controller, g->name);
    const struct peer *p = peers_find(&s->peers, slice_of(promoter));
    if (!is_name_of(s, settings, settings->host, settings->port, to) && !is_unknown_name(s, settings, g)) {
        if (p) emit_peer_event(s, LOG_LEVEL_WARNING, "+config-update-from", p, settings);
        event_emit_switch(&s->events, g, settings, to, strcmp(promoter, s->peers.id) == 0);
    }
    settings_move(settings, to->host, to->port);
    note_name_of_primary(s, settings, to);
    s->file_lacks_record = true;
}

static void emit_new_members(struct service *s, const struct record_group *old, const struct record_group *g,
                             int quorum) {
    char more[24];
    snprintf(more, sizeof(more), "quorum %d", quorum);
    if (old == NULL) event_emit_member(&s->events, "+monitor", g, NULL, more);
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct record_member *m = &g->members[i];
        bool known = old && record_member(old, slice_of(m->id));
        if (!known && m != record_primary(g)) event_emit_member(&s->events, "+slave", g, m, "");
    }
}

static void emit_removed_groups(struct service *s, const struct record *before, const struct record *now) {
    for (unsigned i = 0; i < before->group_count; i++) {
        if (record_group_near(now, slice_of(before->groups[i].name), i)) continue;
        event_emit_member(&s->events, "-monitor", &before->groups[i], NULL, "");
        s->file_lacks_record = true;
    }
}

static void on_record(void *owner, const struct record *before, const struct record *now) {
    struct service *s = owner;
    if (s->stopping) return;
    struct buf version = {0};
    buf_printf(&version, "%llu", (unsigned long long)now->version);
    clients_publish(&s->clients, SLICE("+record"), buf_slice(&version)); /* proxies then fetch the record */
    buf_deinit(&version);
    struct settings *all = &s->options.settings;
    s->file_lacks_record |= all->deployment && now->deployment && all->deployment != now->deployment;
    if (now->deployment) all->deployment = now->deployment;
    peers_apply_record(&s->peers, before, now);
    emit_removed_groups(s, before, now);
    monitored_apply_record(&s->monitored, before, now);
    for (unsigned i = 0; i < now->group_count; i++) {
        const struct record_group *g = &now->groups[i],
                                  *old = record_group_near(before, slice_of(g->name), i);
        struct group_settings *settings = settings_find(&s->options.settings, slice_of(g->name));
        if (settings == NULL) continue;
        emit_new_members(s, old, g, settings->quorum);
        if (shared_settings_apply(&s->monitored, settings, g)) s->file_lacks_record = true;
        if (old && old->epoch != g->epoch) {
            failovers_note(&s->events.failovers, old, g, io_wall_us(s->io) / 1000);
            event_emit(&s->events, LOG_LEVEL_NOTICE, "+new-epoch", g->name, "%llu",
                       (unsigned long long)g->epoch);
            monitored_refresh_info(&s->monitored, g->name);
        }
        /* The health checks must not judge the group by an INFO from the middle of a move. */
        if (record_is_moving(before, g->name) && !record_is_moving(now, g->name))
            monitored_refresh_info(&s->monitored, g->name);
        switch_primary(s, g);
    }
}

static void adopt(void *owner, const struct record_group *g, const struct record_member *m,
                  struct slice text) {
    monitored_send_adopt(&((struct service *)owner)->monitored, m, text);
}
static void fence(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch) {
    monitored_send_fence(&((struct service *)owner)->monitored, g, m, epoch);
}
static void detach(void *owner, const struct record_group *g, const struct record_member *m, uint64_t epoch) {
    monitored_send_detach(&((struct service *)owner)->monitored, g, m, epoch);
}
static void replicaof(void *owner, const struct record_group *g, const struct record_member *m,
                      const char *host, uint16_t port) {
    monitored_send_replicaof(&((struct service *)owner)->monitored, m, host, port);
}
static void on_event(void *owner, const char *name, const struct record_group *g,
                     const struct record_member *m, const char *more) {
    struct service *s = owner;
    if (g == NULL) {
        event_emit(&s->events, LOG_LEVEL_WARNING, name, NULL, "%s", more);
        return;
    }
    bool begins = strcmp(name, "+elected-leader") == 0, ends = strcmp(name, "+promoted-slave") == 0;
    if ((begins && s->events.crash_after_election) || (ends && s->events.crash_after_promotion)) {
        log_warning(&s->log, "Exiting now, as requested by SENTINEL SIMULATE-FAILURE");
        _exit(99);
    }
    event_emit_member(&s->events, name, g, m, more);
    if (strcmp(name, "+sdown") == 0 && m == record_primary(g)) monitored_refresh_info(&s->monitored, g->name);
}

static enum users_comparison compare_users(void *owner, const char *one, const char *other) {
    const struct monitored *mon = &((struct service *)owner)->monitored;
    return relay_compare_users(&mon->relay, monitored_find(mon, one), monitored_find(mon, other));
}

static const struct controller_ops controller_ops = {.store = store_state,
                                                     .send = send_to_peer,
                                                     .record = on_record,
                                                     .adopt = adopt,
                                                     .fence = fence,
                                                     .detach = detach,
                                                     .replicaof = replicaof,
                                                     .event = on_event,
                                                     .compare_users = compare_users};

/* --- other sentinels --- */

/* Redis reports events about a sentinel once per group. Every sentinel monitors every group. */
static void emit_for_all_groups(struct service *s, enum log_level level, const char *name,
                                const struct peer *p) {
    LIST_FOR(at, next, &s->options.settings.groups) {
        emit_peer_event(s, level, name, p, LIST_OWNER(at, struct group_settings, link));
    }
}

static void peer_added(void *owner, struct peer *p) {
    emit_for_all_groups(owner, LOG_LEVEL_NOTICE, "+sentinel", p);
}

static void peer_down_changed(void *owner, struct peer *p) {
    emit_for_all_groups(owner, LOG_LEVEL_WARNING, p->down ? "+sdown" : "-sdown", p);
}

static void peer_moved(void *owner, struct peer *p) {
    struct service *s = owner;
    LIST_EACH(const struct group_settings, g, &s->options.settings.groups, link) {
        event_emit(&s->events, LOG_LEVEL_NOTICE, "+sentinel-address-switch", g->name,
                   "master %s %s %u ip %s port %u for %s", g->name, g->host, g->port, p->host, p->port,
                   p->id);
    }
}

static const struct peers_ops peers_ops = {peer_added, peer_down_changed, peer_moved};

/* --- this sentinel's address --- */

static void set_own_address(struct service *s, const char *host) {
    snprintf(s->peers.address, sizeof(s->peers.address), "%s", host);
    s->peers.port = (uint16_t)options_announced_port(&s->options);
    controller_set_address(s->controller, s->peers.address, s->peers.port);
}

static void find_own_address(struct service *s) {
    char host[LOOKUP_HOST_MAX + 1];
    s->address_known = own_address_find(&s->monitored, host);
    if (s->address_known) set_own_address(s, host);
}

/* --- servers --- */

static void server_up(void *owner, struct server *s) {
    struct service *service = LIST_OWNER(owner, struct service, bootstrap);
    if (!service->address_known) find_own_address(service);
    bootstrap_server_up(owner, s);
}
static void server_heard(void *owner, struct server *s, struct slice hello) {
    struct service *service = LIST_OWNER(owner, struct service, bootstrap);
    struct slice rest = hello;
    if (slice_eq(slice_take_until(&rest, ' '), SLICE(HELLO_OF_SERVER)))
        announcement_take_text(&service->recovery, rest);
    else
        bootstrap_on_hello(owner, s, hello);
}
static void server_informed(void *owner, struct server *s) {
    struct service *service = LIST_OWNER(owner, struct service, bootstrap);
    const struct record_group *g = controller_group(service->controller, s->group->name);
    if (g) switch_primary(service, g);
}
static const struct monitored_ops monitored_ops = {server_up, server_heard, server_informed};

/* --- timers --- */

static void arm_decision_timer(struct service *s) {
    int64_t at_us = controller_wakes_at(s->controller);
    if (at_us == INT64_MAX)
        io_timer_cancel(s->io, &s->decision);
    else
        io_timer_set(s->io, &s->decision, at_us + s->monitored.watch.stalled_us);
}

static void schedule_tick(struct service *s, int64_t period_us) {
    s->tick_period_us = period_us;
    io_timer_set(s->io, &s->tick, s->ticked_us + period_us + TICK_SLACK_US);
}

static void on_tick(struct io_timer *timer) {
    struct service *s = LIST_OWNER(timer, struct service, tick);
    /* Negative for an early tick. */
    int64_t now_us = io_now_us(s->io), late_us = now_us - s->ticked_us - s->tick_period_us;
    if (late_us > STALL_US) s->monitored.watch.stalled_us += late_us;
    bool second = now_us / 1000000 != s->ticked_us / 1000000;
    s->ticked_us = now_us;
    schedule_tick(s, TICK_US);
    if (s->monitored.watch.wants_early_tick) controller_disturb(s->controller, now_of(s));
    s->monitored.watch.wants_early_tick = false;
    monitored_tick(&s->monitored);
    peers_tick(&s->peers);
    if (s->stopping) return;
    relay_tick(&s->monitored.relay, s->controller, &s->monitored.servers, now_of(s));
    bootstrap_tick(&s->bootstrap);
    controller_probe_tick(s->controller, health_rejected_logins(&s->monitored, &s->peers),
                          watch_now_us(&s->monitored.watch));
    controller_plan_tick(s->controller, (uint64_t)io_wall_us(s->io) / 1000, now_of(s));
    controller_set_location(s->controller, slice_of(s->options.zone ? s->options.zone : ""),
                            slice_of(s->options.site ? s->options.site : ""));
    controller_zones_tick(s->controller, now_of(s));
    controller_sites_tick(s->controller, now_of(s));
    s->peers.round_trip_us = s->monitored.watch.round_trip_us =
        sites_longest_round_trip_us(controller_record(s->controller));
    health_requests_tick(&s->context);
    recovery_tick(&s->recovery);
    colocator_tick(&s->colocator);
    record_backup_tick(&s->backup, &s->monitored);
    if (!second) return;
    find_own_address(s);
    shared_settings_retry(&s->monitored);
    withdrawal_tick(&s->monitored);
    failure_reports_tick(&s->monitored);
    struct health health = health_of(&s->monitored, &s->peers);
    outage_log_tick(&s->outage_log, &health);
    clients_tick(&s->clients);
    tls_look_at_files(&s->options.tls);
    scripts_tick(&s->events.scripts);
}

static void on_decision(struct io_timer *timer) {
    struct service *s = LIST_OWNER(timer, struct service, decision);
    if (s->stopping) return;
    if (io_now_us(s->io) - s->ticked_us >= TICK_US) on_tick(&s->tick);
    controller_tick(s->controller, now_of(s));
    if (controller_rests(s->controller)) schedule_tick(s, CONTROLLER_REST_US);
}

/* While the controller rests, a wake-up costs more than the tick itself. So a turn that runs anyway ticks. */
static void tick_if_awake(struct service *s) {
    if (!list_empty(&s->context.health_requests)) controller_disturb(s->controller, now_of(s));
    if (controller_rests(s->controller) && io_now_us(s->io) - s->ticked_us >= TICK_US)
        on_decision(&s->decision);
}

/* --- start and stop --- */

static bool create_controller(struct service *s) {
    struct buf state = {0}, error = {0};
    const struct options *o = &s->options;
    uint16_t port = (uint16_t)options_announced_port(o);
    bool ok = store_open(&s->store, s->io, &s->log, ".", options_port(o), &state, stored, s);
    if (ok) {
        s->controller = controller_create(&controller_ops, s, buf_slice(&state), "127.0.0.1", port,
                                          rng_next(&s->rng), io_now_us(s->io), &error);
        if (s->controller == NULL)
            log_warning(
                &s->log,
                "%s is damaged: %s. This sentinel's promises are lost, so it must not run under its old id. "
                "Remove both state files; it then joins the other sentinels with a new id",
                s->store.path[0].ptr, buf_cstr(&error));
    }
    if (s->controller) {
        memcpy(s->peers.id, controller_id(s->controller), SENTINEL_ID_LEN + 1);
        const struct record_sentinel *last =
            standby_find_sentinel(controller_record(s->controller), slice_of(s->peers.id));
        set_own_address(s, last ? last->host : "127.0.0.1");
        find_own_address(s);
        log_notice(&s->log, "Sentinel ID is %s", s->peers.id);
    }
    buf_deinit(&state);
    buf_deinit(&error);
    return s->controller != NULL;
}

/* A sentinel with a configuration file keeps the servers' credentials there. */
static bool restore_logins(struct service *s) {
    if (conf_file(s->conf)) return true;
    if (!logins_open(&s->monitored.logins, s->io, &s->log, options_port(&s->options))) return false;
    LIST_FOR(at, next, &s->options.settings.groups) {
        logins_restore(&s->monitored.logins, &s->options.settings,
                       LIST_OWNER(at, struct group_settings, link));
    }
    return true;
}

static bool view_needs_login(void *owner) {
    struct service *s = owner;
    LIST_FOR(at, next, &s->options.settings.groups) {
        if (LIST_OWNER(at, struct group_settings, link)->login.password) return true;
    }
    return s->options.settings.servers.password || !acl_registry_is_open(&s->options.users);
}

static bool start_view(struct service *s) {
    struct options *o = &s->options;
    bool ok;
    s->view = live_view_create(&(struct live_view_parts){.io = s->io,
                                                         .log = &s->log,
                                                         .options = &o->view,
                                                         .listeners = &s->clients.listeners,
                                                         .tls = &o->tls,
                                                         .is_sentinel = true,
                                                         .members_use_tls = o->use_tls,
                                                         .protected_mode = &o->clients.protected_mode,
                                                         .needs_login = view_needs_login,
                                                         .owner = s},
                               &ok);
    return ok;
}

bool service_start(struct service *s) {
    char error[160];
    struct io_config config = {.engine = s->world ? IO_ENGINE_SIM : (enum io_engine)s->options.io_engine,
                               .world = s->world};
    s->io = io_create(&config, error);
    if (s->io == NULL) {
        log_warning(&s->log, "Cannot start the I/O engine: %s", error);
        return false;
    }
    rng_hex(&s->rng, s->run_id, 40);
    s->options.tls.log = &s->log;
    if (s->options.use_tls) tls_check_outgoing(&s->options.tls, "tls-replication");
    if (s->options.use_tls) s->options.settings.tls = &s->options.tls;
    s->started_us = s->ticked_us = io_now_us(s->io);
    s->tick_period_us = TICK_US;
    clients_init(&s->clients, s->io, &s->log, &s->options.clients, &s->options.tls, &s->options.users,
                 command_run, &s->context);
    s->events = (struct events){.log = &s->log, .clients = &s->clients, .settings = &s->options.settings};
    scripts_init(&s->events.scripts, s->io, &s->log, &s->clients);
    monitored_init(
        &s->monitored,
        &(struct monitored_parts){.io = s->io, .log = &s->log, .pool = &s->clients.pool, .rng = &s->rng},
        &s->options.settings, &monitored_ops, &s->bootstrap);
    peers_init(&s->peers, s->io, &s->log, &s->clients.pool, &s->options.settings, &peers_ops, s);
    recovery_init(&s->recovery, &s->monitored, &s->peers);
    colocator_init(&s->colocator, &s->monitored, &s->clients);
    s->peers.default_login.password = s->options.clients.requirepass;
    io_timer_init(&s->tick, on_tick);
    io_timer_init(&s->decision, on_decision);
    struct acl_registry_parts users = {
        .log = &s->log, .files = s->files, .ops = &clients_users_ops, .owner = &s->clients};
    if (!acl_registry_start(&s->options.users, &users) || !clients_listen(&s->clients) ||
        !restore_logins(s) || !create_controller(s))
        return false;
    bootstrap_init(&s->bootstrap, &s->monitored, &s->peers, s->controller, &s->log);
    s->context = (struct command_context){.io = s->io,
                                          .log = &s->log,
                                          .conf = s->conf,
                                          .files = s->files,
                                          .settings = &s->options.settings,
                                          .clients = &s->clients,
                                          .events = &s->events,
                                          .monitored = &s->monitored,
                                          .peers = &s->peers,
                                          .recovery = &s->recovery,
                                          .colocator = &s->colocator,
                                          .controller = s->controller,
                                          .run_id = s->run_id,
                                          .supervisor_name = supervisor_name(&s->options.supervisor),
                                          .started_us = s->started_us,
                                          .loglevel = &s->options.loglevel};
    commands_init(&s->context);
    if (!sentinel_monitoring_start(&s->metrics, &s->context, &s->options.monitoring) || !start_view(s))
        return false;
    monitored_start(&s->monitored, s->controller);
    io_timer_set(s->io, &s->tick, s->started_us);
    log_notice(&s->log, "Ready to accept connections on port %d, with the %s engine",
               options_port(&s->options), io_engine_name(s->io));
    return true;
}

bool service_turn(struct service *s) {
    int64_t soon_us = io_now_us(s->io) + EARLY_TICK_US;
    if (s->monitored.watch.wants_early_tick && s->tick.due_us > soon_us)
        io_timer_set(s->io, &s->tick, soon_us);
    arm_decision_timer(s);
    io_turn(s->io, -1);
    tick_if_awake(s);
    /* Rewriting the configuration file blocks. A failover has just started a write of the state, so the
     * rewrite waits for that write, in case the disk hangs. */
    if (s->context.config_dirty || (s->file_lacks_record && !s->store.busy)) {
        s->file_lacks_record = false;
        commands_rewrite_config(&s->context);
    }
    if (s->context.shutdown_requested) controller_prepare_stop(s->controller, io_now_us(s->io));
    if (s->context.shutdown_requested && !controller_is_recording_stops(s->controller)) service_stop(s);
    clients_flush(&s->clients);
    return !s->stopping || !clients_drained(&s->clients) || !monitored_drained(&s->monitored) ||
           !peers_drained(&s->peers) || !recovery_drain(&s->recovery) || !colocator_drain(&s->colocator) ||
           s->store.busy || !http_server_drained(s->metrics.monitoring.http) || !live_view_drained(s->view);
}

void service_stop(struct service *s) {
    if (s->stopping) return;
    s->stopping = true;
    if (s->tick_period_us > TICK_US) schedule_tick(s, TICK_US); /* ticks free the closed connections */
    clients_close(&s->clients);
    live_view_close(s->view);
    http_server_close(s->metrics.monitoring.http);
    monitored_close(&s->monitored);
    peers_close(&s->peers);
    recovery_close(&s->recovery);
    colocator_close(&s->colocator);
}

void service_deinit(struct service *s) {
    must(!s->store.busy);
    if (s->io == NULL) return;
    io_timer_cancel(s->io, &s->tick);
    io_timer_cancel(s->io, &s->decision);
    if (s->controller) controller_destroy(&s->controller);
    live_view_destroy(&s->view);
    http_server_destroy(&s->metrics.monitoring.http);
    commands_deinit(&s->context);
    scripts_deinit(&s->events.scripts);
    recovery_deinit(&s->recovery);
    colocator_deinit(&s->colocator);
    peers_deinit(&s->peers);
    monitored_deinit(&s->monitored);
    relay_deinit(&s->monitored.relay);
    store_close(&s->store);
    clients_deinit(&s->clients);
    io_destroy(&s->io);
}
