/* The list of monitored servers, and the translation between them and the controller.
 *
 * Heartbeats (Torc) and INFO replies (Redis) become a struct observed_state for the controller, whose
 * answer to a heartbeat renews or denies the primary's lease. Only a server that passes server_is_member
 * is reported, so a stranger at a member's address cannot affect a failover.
 *
 * Each new record is applied to the list by member id, so a member keeps its struct server when it moves. */
#include "common/base/panic.h"
#include "common/record/queue_pins.h"
#include "sentinel/members/monitored_int.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define PRIORITY_LAST (1u << 31) /* ranks behind every replica-priority */
#define HANDOVER_US   3000000    /* how long to look for a successor after BYE */
#define LONG_TURN_MS  100
/* Reply only to every fifth heartbeat of a replica. It only needs to know that it is watched, and sending
 * is the main cost of monitoring. */
#define SEEN_EVERY   5
#define NAME_WAIT_US 60000000 /* the named server may be gone for good */
#define GONE_US      60000000 /* a server that is not a member is dropped after this long without a reply */

/* --- the list of servers --- */

struct server *monitored_find(const struct monitored *mon, const char *id) {
    struct server *s = map_get(&mon->ids, slice_of(id));
    must(s == NULL || (!s->leaving && strcmp(s->id, id) == 0));
    return s;
}

struct server *monitored_find_at(const struct monitored *mon, const struct group_settings *g,
                                 const char *host, uint16_t port) {
    LIST_EACH(struct server, s, &g->servers, group_link) {
        if (s->port == port && strcmp(s->host, host) == 0) return s;
    }
    return NULL;
}

struct server *monitored_primary(const struct monitored *mon, const struct group_settings *g) {
    const struct record_group *group = controller_group(mon->controller, g->name);
    return group ? monitored_find(mon, group->primary) : monitored_find_at(mon, g, g->host, g->port);
}

/* The deployment to which the IP address in the group's `monitor` line has led before; or 0. */
static uint64_t last_deployment(const struct monitored *mon, const struct group_settings *g) {
    return lookup_is_name(g->host) ? 0 : mon->settings->deployment;
}

static bool has_server_of(const struct group_settings *g, uint64_t deployment) {
    LIST_EACH(const struct server, s, &g->servers, group_link) {
        if (s->reported_deployment == deployment) return true;
    }
    return false;
}

/* Another deployment may have a remembered address by now. So a host name takes precedence over an IP
 * address, unless the address still leads to the same deployment. */
static uint64_t configured_deployment(const struct monitored *mon, const struct group_settings *g) {
    uint64_t last = last_deployment(mon, g);
    if (last && has_server_of(g, last)) return last;
    LIST_EACH(const struct server, s, &g->servers, group_link) {
        if (s->reported_deployment && lookup_is_name(s->host)) return s->reported_deployment;
    }
    const struct server *s = monitored_find_at(mon, g, g->host, g->port);
    return s ? s->reported_deployment : 0;
}

bool monitored_is_foreign(const struct monitored *mon, const struct server *s) {
    const struct record *r = controller_record(mon->controller);
    return server_is_foreign(s, r->version ? r->deployment : configured_deployment(mon, s->group));
}

const struct server *monitored_awaited_name(const struct monitored *mon, const struct group_settings *g) {
    const struct server *awaited = NULL;
    uint64_t last = last_deployment(mon, g);
    if (controller_record(mon->controller)->version || !mon->settings->resolve_hostnames || last == 0 ||
        has_server_of(g, last))
        return NULL;
    for (const struct known_replica *k = g->replicas; k; k = k->next) {
        const struct server *s = lookup_is_name(k->host) ? monitored_find_at(mon, g, k->host, k->port) : NULL;
        if (s && s->kind != SERVER_UNKNOWN) return NULL;
        if (s && watch_now_us(&mon->watch) - s->since_us < NAME_WAIT_US) awaited = s;
    }
    return awaited;
}

struct server *monitored_add(struct monitored *mon, struct group_settings *g, const char *host,
                             uint16_t port) {
    struct server *s = server_create(&mon->watch, g, host, port);
    list_append(&mon->servers, &s->link);
    list_append(&g->servers, &s->group_link);
    return s;
}

static void set_id(struct monitored *mon, struct server *s, const char *id) {
    must(!s->leaving && strlen(id) < sizeof(s->id));
    if (strcmp(s->id, id) == 0) return;
    if (s->id[0] && monitored_find(mon, s->id) == s) map_remove(&mon->ids, slice_of(s->id));
    memcpy(s->id, id, strlen(id) + 1);
    if (id[0]) map_put(&mon->ids, slice_of(id), s);
}

/* Moves a server to the leaving list. A member that was removed from the record is told so first. */
static void remove_server(struct monitored *mon, struct server *s) {
    bool released = monitored_release(mon, s);
    set_id(mon, s, "");
    list_remove(&s->group_link);
    list_remove(&s->link);
    list_append(&mon->leaving, &s->link);
    server_close(s, released);
}

void monitored_add_group(struct monitored *mon, struct group_settings *g) {
    if (monitored_find_at(mon, g, g->host, g->port) == NULL)
        monitored_add(mon, g, g->host, g->port)->wants_hellos = true;
    for (const struct known_replica *k = g->replicas; k; k = k->next)
        if (monitored_find_at(mon, g, k->host, k->port) == NULL) monitored_add(mon, g, k->host, k->port);
}

void monitored_remove_group(struct monitored *mon, struct group_settings *g) {
    LIST_EACH(struct server, s, &g->servers, group_link) {
        remove_server(mon, s);
    }
}

void monitored_reset_group(struct monitored *mon, struct group_settings *g) {
    LIST_EACH(struct server, s, &g->servers, group_link) {
        if (s->id[0] == '\0') remove_server(mon, s);
    }
    monitored_add_group(mon, g);
}

void monitored_reconnect_group(struct monitored *mon, struct group_settings *g) {
    LIST_EACH(struct server, s, &g->servers, group_link) {
        server_reconnect(s);
    }
}

void monitored_close(struct monitored *mon) {
    LIST_FOR(at, next, &mon->servers)
    remove_server(mon, LIST_OWNER(at, struct server, link));
}

bool monitored_drained(const struct monitored *mon) {
    return list_empty(&mon->servers) && list_empty(&mon->leaving);
}

/* Starts a planned failover for a primary that sent BYE. Returns true if it started, or if the server is
 * no longer the primary. */
static bool start_handover(struct monitored *mon, const struct server *s, struct buf *why) {
    const struct record_group *g = controller_group(mon->controller, s->group->name);
    const struct record_member *primary = g ? record_primary(g) : NULL;
    if (primary && strcmp(primary->id, s->id) != 0) return true;
    return controller_hand_over(mon->controller, s->group->name, HANDOVER_BY_PRIMARY,
                                s->candidate[0] ? s->candidate : NULL, watch_now_us(&mon->watch), why);
}

/* Replicas report their offsets ten times a second, so one may have caught up since the last attempt. */
static void retry_handover(struct monitored *mon, struct server *s) {
    struct buf why = {0};
    if (start_handover(mon, s, &why) || watch_now_us(&mon->watch) > s->handover_until_us)
        s->handover_until_us = 0;
    buf_deinit(&why);
}

static bool is_gone(const struct monitored *mon, const struct server *s) {
    if (s->id[0] || watch_now_us(&mon->watch) - (s->reply_us ? s->reply_us : s->since_us) < GONE_US)
        return false;
    return controller_group(mon->controller, s->group->name) != NULL;
}

/* The INFO of a new member came before the record had it, and the next one is not due for a while. */
static void request_zone(struct server *s) {
    s->zone_is_reported = true;
    if (server_info_field(&s->info, "availability_zone").len || server_info_field(&s->info, "site").len)
        server_refresh_info(s);
}

void monitored_tick(struct monitored *mon) {
    LIST_EACH(struct server, s, &mon->servers, link) {
        server_tick(s);
        controller_set_connecting(mon->controller, s->id, server_awaits_first_beat(s));
        if (!s->zone_is_reported && server_is_member(s)) request_zone(s);
        discovery_tick(mon, s);
        if (s->handover_until_us) retry_handover(mon, s);
        if (is_gone(mon, s)) remove_server(mon, s);
    }
    LIST_EACH(struct server, s, &mon->leaving, link) {
        server_tick(s);
        if (server_is_drained(s)) server_destroy(&s);
    }
}

/* --- observations of servers --- */

static bool is_last_choice(const struct server *s) {
    const struct takeover *t = &s->info.takeover;
    const struct server *primary =
        t->obstacle == TAKEOVER_MEMORY ? monitored_primary(s->watch->owner, s->group) : NULL;
    return s->info.values_at_risk ||
           takeover_is_only_in_info(primary ? takeover_from(t, &primary->info.takeover) : t->obstacle);
}

static bool appends(const struct safeguards *s) {
    return strcmp(s->values[SAFEGUARD_APPENDONLY], "yes") == 0;
}

static bool persists(const struct safeguards *s) {
    return appends(s) || s->values[SAFEGUARD_SAVE][0];
}

static struct observed_state observe(const struct server *s) {
    bool guarded = s->kind == SERVER_TORC;
    enum member_state follows = s->info.syncs ? MEMBER_JOINING : MEMBER_FOLLOWING;
    struct observed_state observed = {.state =
                                          guarded || s->info.role != ROLE_REPLICA ? MEMBER_FREE : follows,
                                      .guarded = guarded,
                                      .takes_deltas = s->takes_deltas,
                                      .is_replica = s->info.role == ROLE_REPLICA,
                                      .link_down = !guarded && !s->info.link_up,
                                      .offset = s->info.offset,
                                      .awaits_disk = appends(&s->info.safeguards),
                                      .persists = persists(&s->info.safeguards),
                                      .disk_fails = s->disk_fails,
                                      .priority = s->disk_fails ? 0 : (unsigned)s->info.priority,
                                      .primary_port = s->info.primary.port};
    if (observed.priority && is_last_choice(s)) observed.priority |= PRIORITY_LAST;
    memcpy(observed.run, s->info.run_id, sizeof(observed.run));
    if (s->beat_us) {
        observed.state = member_state_parse(s->beat.state);
        observed.is_replica = s->beat.role == ROLE_REPLICA;
        observed.busy = s->beat.turn_ms > LONG_TURN_MS;
        observed.awaits_disk |= s->beat.turn_ms >= DISK_HANGS_MS;
        observed.disk_wait_ms = s->beat.disk_wait_ms;
        observed.recent_disk_wait_ms = s->recent_disk_wait_ms;
        observed.link_down = observed.is_replica && s->beat.unlinked;
        observed.promised = s->beat.promised < RECORD_MEMBERS_MAX ? (unsigned)s->beat.promised : 1;
        observed.moves =
            s->beat.moves <= MOVE_NO_CLUSTER_MODE ? (enum move_support)s->beat.moves : MOVE_UNSUPPORTED;
        observed.moves_pins = s->beat.moves_pins;
        observed.obeys_zones = s->beat.obeys_zones;
        observed.epoch = s->beat.epoch;
        observed.version = s->beat.version;
        observed.offset = s->beat.offset;
        memcpy(observed.run, s->beat.run, sizeof(observed.run));
    }
    snprintf(observed.primary_host, sizeof(observed.primary_host), "%.*s", RECORD_HOST_MAX,
             s->info.primary.host);
    return observed;
}

/* Whether a Redis server answers PING but cannot serve clients: its disk fails, or it is the recorded
 * primary and has been loading, or reporting the replica role, for too long. */
static bool cannot_serve(const struct monitored *mon, const struct server *s) {
    int64_t now_us = watch_now_us(&mon->watch),
            since_us = s->info.role_us > s->primary_us ? s->info.role_us : s->primary_us;
    if (s->disk_fails || s->primary_us == 0) return s->disk_fails;
    if (s->info.role == ROLE_REPLICA)
        return ((now_us - since_us) / 1000 - settings_down_after_ms(s->group)) / 2 >
               mon->watch.info_period_ms;
    return s->loading_us && s->group->reboot_ms && (now_us - s->loading_us) / 1000 > s->group->reboot_ms;
}

/* Reports a Redis server's state to the controller. The report counts as a sign of life, so it is skipped
 * while PING gets errors. */
static void report_observed(struct monitored *mon, struct server *s, bool dated) {
    struct observed_state observed = observe(s);
    if (s->id[0] == '\0' || s->info.role == ROLE_UNKNOWN || s->reply_us > s->ok_us) return;
    observed.info_is_stale = dated;
    observed.unhealthy = cannot_serve(mon, s);
    controller_member_observed(mon->controller, s->id, &observed, watch_now_us(&mon->watch));
}

static void on_info_parsed(struct server *s) {
    struct monitored *mon = s->watch->owner;
    if (s->primary_us || s == monitored_find_at(mon, s->group, s->group->host, s->group->port))
        s->group->primary_is_redis = s->kind == SERVER_REDIS;
    if (s->info.role == ROLE_PRIMARY && (s->id[0] == '\0' || server_is_member(s)))
        for (unsigned i = 0; i < s->info.replica_count; i++)
            discovery_probe(mon, s->group, &s->info.replicas[i], false);
    if (controller_record(mon->controller)->version == 0 && s->info.role == ROLE_REPLICA)
        discovery_probe(mon, s->group, &s->info.primary, true); /* sentinels find each other on the primary */
    if (!server_is_member(s))
        discovery_consider(mon, s);
    else if (s->kind == SERVER_REDIS)
        report_observed(mon, s, false);
    else
        controller_set_priority(mon->controller, s->id, observe(s).priority);
    if (server_is_member(s))
        controller_member_location(mon->controller, s->id, server_info_field(&s->info, "availability_zone"),
                                   server_info_field(&s->info, "site"));
    controller_member_info(mon->controller, s->id, buf_slice(&s->info.text));
    s->zone_is_reported = server_is_member(s);
    mon->ops->on_info_parsed(mon->owner, s);
}

/* An idle replica does not know that its disk has stalled together with its primary's. */
static void test_disks(struct group_settings *group) {
    LIST_EACH(struct server, s, &group->servers, group_link) {
        server_test_disk(s);
    }
}

static void beats(struct server *s) {
    struct monitored *mon = s->watch->owner;
    static const char *const words[] = {"SEEN", "RENEWED", "REFUSED"};
    struct observed_state observed = observe(s);
    struct controller_answer answer = {.kind = ANSWER_SEEN};
    if (server_is_member(s))
        answer = controller_member_observed(mon->controller, s->id, &observed, watch_now_us(&mon->watch));
    if (s->primary_us && s->beat.disk_wait_ms >= DISK_SUSPECT_MS) test_disks(s->group);
    bool outdated = answer.kind == ANSWER_SEEN && answer.number, awaited = s->unconfirmed && !outdated;
    if (observed.is_replica && s->beat.seq % SEEN_EVERY != 1 && !awaited) return;
    s->unconfirmed = outdated;
    server_answer_beat(s, words[answer.kind], answer.kind == ANSWER_FENCED ? answer.number : s->beat.seq,
                       answer.kind == ANSWER_FENCED ? 0 : answer.number, answer.extension_us);
}

/* --- applying the record --- */

/* Returns the settings of a recorded group, and creates them if the group was configured on another
 * sentinel. */
static struct group_settings *settings_of(struct monitored *mon, const struct record_group *g) {
    struct group_settings *known = settings_find(mon->settings, slice_of(g->name));
    const struct record_member *primary = record_primary(g);
    struct conf_error err;
    if (known || primary == NULL) return known;
    int64_t quorum = record_setting_number(g, "quorum", 1);
    known =
        settings_add(mon->settings, slice_of(g->name), slice_of(primary->host), primary->port, quorum, &err);
    if (known == NULL) {
        log_warning(mon->watch.log, "Cannot monitor the group %s: %s", g->name, err.text);
        return NULL;
    }
    known->from_record = true;
    known->unpublished = 0;
    logins_restore(&mon->logins, mon->settings, known);
    return known;
}

static void apply_member(struct monitored *mon, struct group_settings *g, const struct record_member *m) {
    struct server *s = monitored_find(mon, m->id), *there = monitored_find_at(mon, g, m->host, m->port);
    if (s == NULL) s = there ? there : monitored_add(mon, g, m->host, m->port);
    if (there && there != s) remove_server(mon, there);
    server_move(s, m->host, m->port);
    set_id(mon, s, m->id); /* the id changes if the server lost its disk */
}

static void apply_group(struct monitored *mon, const struct record_group *g) {
    struct group_settings *settings = settings_of(mon, g);
    if (settings == NULL) return;
    settings->first_start = false;
    /* SENTINEL REMOVE before a restart. The record that says so may be newer than the stored one. */
    bool told_in_this_run = settings->watching_since_us != 0;
    if (settings->from_record && !told_in_this_run && record_has_withdrawn(g, controller_id(mon->controller)))
        settings->watching = GROUP_WITHDRAWN;
    for (unsigned i = 0; i < g->member_count; i++)
        apply_member(mon, settings, &g->members[i]);
    LIST_EACH(struct server, s, &settings->servers, group_link) {
        if (s->id[0] == '\0') continue;
        if (record_member(g, slice_of(s->id)) == NULL) remove_server(mon, s);
        s->wants_hellos = strcmp(s->id, g->primary) == 0;
        if (!s->wants_hellos)
            s->primary_us = 0;
        else if (s->primary_us == 0)
            s->primary_us = watch_now_us(&mon->watch);
    }
}

const struct record_group *record_group_near(const struct record *r, struct slice name, unsigned at) {
    bool there = at < r->group_count && slice_eq(name, slice_of(r->groups[at].name));
    return there ? &r->groups[at] : record_group(r, name);
}

/* The group `last` has left the record. If SENTINEL MONITOR has asked for it since this sentinel withdrew
 * (withdrawal.h), starts discovery at the address that MONITOR named and returns true. */
static bool restart_discovery(struct monitored *mon, struct group_settings *g,
                              const struct record_group *last) {
    bool listed = g->listing || record_has_withdrawn(last, controller_id(mon->controller));
    if (g->watching != GROUP_RESUMED || !listed) return false;
    g->watching = GROUP_WATCHED;
    g->unpublished = ~0u;
    settings_move(g, g->resumed_host, g->resumed_port);
    settings_forget_replicas(g);
    monitored_add_group(mon, g);
    return true;
}

void monitored_apply_record(struct monitored *mon, const struct record *before, const struct record *now) {
    for (unsigned i = 0; i < before->group_count; i++) {
        struct slice name = slice_of(before->groups[i].name);
        struct group_settings *gone =
            record_group_near(now, name, i) ? NULL : settings_find(mon->settings, name);
        if (gone == NULL) continue;
        monitored_remove_group(mon, gone);
        if (!restart_discovery(mon, gone, &before->groups[i])) settings_remove(mon->settings, gone);
    }
    for (unsigned i = 0; i < now->group_count; i++)
        apply_group(mon, &now->groups[i]);
    LIST_EACH(struct server, s, &mon->servers, link) {
        if (!server_is_member(s) && s->info.role != ROLE_UNKNOWN) discovery_consider(mon, s);
    }
}

void monitored_refresh_info(struct monitored *mon, const char *group) {
    const struct group_settings *g = settings_find(mon->settings, slice_of(group));
    if (g == NULL) return;
    LIST_FOR(at, next, (struct link *)(uintptr_t)&g->servers)
    server_refresh_info(LIST_OWNER(at, struct server, group_link));
}

/* --- callbacks of sentinel/watch --- */

static void up(struct server *s) {
    struct monitored *mon = s->watch->owner;
    if (s->id[0] && !server_is_member(s))
        controller_member_lost(mon->controller, s->id, watch_now_us(&mon->watch));
    mon->ops->up(mon->owner, s);
}
static void alive(struct server *s) {
    struct monitored *mon = s->watch->owner;
    if (s->kind == SERVER_REDIS) report_observed(mon, s, true);
    if (server_is_member(s)) controller_member_round_trip(mon->controller, s->id, s->round_trip_us);
}
static void refused(struct server *s) {
    struct monitored *mon = s->watch->owner;
    if (s->id[0] && s->ok_us) controller_member_lost(mon->controller, s->id, watch_now_us(&mon->watch));
}
static void on_hello_message(struct server *s, struct slice hello) {
    struct monitored *mon = s->watch->owner;
    mon->ops->on_hello_message(mon->owner, s, hello);
}
static void on_bye(struct server *s) {
    struct monitored *mon = s->watch->owner;
    struct buf why = {0};
    if (!start_handover(mon, s, &why)) {
        log_notice(mon->watch.log, "%s:%u is shutting down, but no replica can be promoted yet: %s", s->host,
                   s->port, buf_cstr(&why));
        s->handover_until_us = watch_now_us(&mon->watch) + HANDOVER_US;
        controller_disturb(mon->controller, watch_now_us(&mon->watch));
    }
    buf_deinit(&why);
}
static void on_stopped(struct server *s, struct slice end) {
    struct monitored *mon = s->watch->owner;
    controller_primary_stopped(mon->controller, s->group->name, end, watch_now_us(&mon->watch));
}
static void on_stay(struct server *s) {
    struct monitored *mon = s->watch->owner;
    s->handover_until_us = 0;
    if (s == monitored_primary(mon, s->group))
        controller_abort_failover(mon->controller, s->group->name, watch_now_us(&mon->watch));
}
static void on_move(struct server *s, struct slice report) {
    struct monitored *mon = s->watch->owner;
    if (server_is_member(s))
        controller_move_reported(mon->controller, s->id, report, watch_now_us(&mon->watch));
}
static void on_pins(struct server *s, struct slice report) {
    struct monitored *mon = s->watch->owner;
    if (slice_is(report, QUEUE_PIN_ALERT))
        server_refresh_info(s);
    else if (server_is_member(s))
        controller_pins_reported(mon->controller, s->id, report, watch_now_us(&mon->watch));
}
static void on_migrate(struct server *s, struct slice request) {
    struct monitored *mon = s->watch->owner;
    if (server_is_member(s)) controller_plan_requested(mon->controller, request, watch_now_us(&mon->watch));
}

static const struct watch_ops watch_ops = {.up = up,
                                           .alive = alive,
                                           .refused = refused,
                                           .on_info_parsed = on_info_parsed,
                                           .beats = beats,
                                           .on_bye = on_bye,
                                           .on_stay = on_stay,
                                           .on_stopped = on_stopped,
                                           .on_move = on_move,
                                           .on_pins = on_pins,
                                           .on_migrate = on_migrate,
                                           .on_hello_message = on_hello_message};

/* --- start and stop --- */

void monitored_init(struct monitored *mon, const struct monitored_parts *parts, struct settings *settings,
                    const struct monitored_ops *ops, void *owner) {
    *mon = (struct monitored){.watch = {.io = parts->io,
                                        .log = parts->log,
                                        .pool = parts->pool,
                                        .ops = &watch_ops,
                                        .owner = mon,
                                        .settings = settings,
                                        .info_period_ms = 10000,
                                        .ping_period_ms = 1000},
                              .settings = settings,
                              .rng = parts->rng,
                              .ops = ops,
                              .owner = owner};
    list_init(&mon->servers);
    list_init(&mon->leaving);
    map_init(&mon->ids, 1); /* a fixed seed is safe: ids are random */
}

void monitored_start(struct monitored *mon, struct controller *controller) {
    mon->controller = controller;
    mon->is_newcomer = controller_record(controller)->version == 0;
    memcpy(mon->watch.id, controller_id(controller), SENTINEL_ID_LEN + 1);
    LIST_FOR(at, next, &mon->settings->groups)
    monitored_add_group(mon, LIST_OWNER(at, struct group_settings, link));
}

void monitored_deinit(struct monitored *mon) {
    logins_deinit(&mon->logins);
    buf_deinit(&mon->rebuild_obstacle);
    must(monitored_drained(mon));
    map_deinit(&mon->ids);
}
