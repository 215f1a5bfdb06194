/* See roster.h: who is there, as the record has it, and what they say. */
#include "sentinel/members/roster_int.h"
#include <stdio.h>

#define LEAVES_US    3000000 /* so long a successor is looked for */
#define LONG_TURN_MS 100
#define SEEN_EVERY   5 /* beats of a replica: it only needs to know that it is watched, and sends cost most */
#define GONE_US      60000000 /* after which a server that never became a member is not tried any more */

/* --- who is there --- */

struct server *roster_find(const struct roster *r, const char *id) {
    return map_get(&r->ids, slice_of(id));
}

struct server *roster_at(const struct roster *r, const struct group_settings *g, const char *host,
                         uint16_t port) {
    LIST_FOR(at, next, (struct link *)(uintptr_t)&g->servers) {
        struct server *s = LIST_OWNER(at, struct server, mate);
        if (s->port == port && strcmp(s->host, host) == 0) return s;
    }
    return NULL;
}

struct server *roster_primary(const struct roster *r, const struct group_settings *g) {
    const struct record *record = controller_record(r->controller);
    const struct record_group *group = record_group(record, slice_of(g->name));
    return group ? roster_find(r, group->primary) : roster_at(r, g, g->host, g->port);
}

struct server *roster_add(struct roster *r, struct group_settings *g, const char *host, uint16_t port) {
    struct server *s = server_create(&r->watch, g, host, port);
    list_append(&r->servers, &s->link);
    list_append(&g->servers, &s->mate);
    return s;
}

static void give_id(struct roster *r, struct server *s, const char *id) {
    if (strcmp(s->id, id) == 0) return;
    if (s->id[0] && roster_find(r, s->id) == s) map_remove(&r->ids, slice_of(s->id));
    memcpy(s->id, id, strlen(id) + 1);
    if (id[0]) map_put(&r->ids, slice_of(id), s);
}

/* A member that the record has no longer is told so. */
static void remove_server(struct roster *r, struct server *s) {
    bool released = orders_release(r, s);
    give_id(r, s, "");
    list_remove(&s->mate);
    list_remove(&s->link);
    list_append(&r->leaving, &s->link);
    server_leave(s, released);
}

void roster_watch(struct roster *r, struct group_settings *g) {
    if (roster_at(r, g, g->host, g->port) == NULL) roster_add(r, g, g->host, g->port)->wants_hellos = true;
    for (const struct known *k = g->replicas; k; k = k->next)
        if (roster_at(r, g, k->host, k->port) == NULL) roster_add(r, g, k->host, k->port);
}

void roster_forget(struct roster *r, struct group_settings *g) {
    LIST_FOR(at, next, &g->servers) {
        struct server *s = LIST_OWNER(at, struct server, mate);
        remove_server(r, s);
    }
}

void roster_reset(struct roster *r, struct group_settings *g) {
    LIST_FOR(at, next, &g->servers) {
        struct server *s = LIST_OWNER(at, struct server, mate);
        if (s->id[0] == '\0') remove_server(r, s);
    }
    roster_watch(r, g);
}

void roster_login_again(struct roster *r, struct group_settings *g) {
    LIST_FOR(at, next, &g->servers) {
        struct server *s = LIST_OWNER(at, struct server, mate);
        server_reconnect(s);
    }
}

void roster_close(struct roster *r) {
    LIST_FOR(at, next, &r->servers)
    remove_server(r, LIST_OWNER(at, struct server, link));
}

bool roster_drained(const struct roster *r) {
    return list_empty(&r->servers) && list_empty(&r->leaving);
}

/* A primary that wants to go. True: another one takes its place, or has done so. */
static bool replace(struct roster *r, const struct server *s, struct buf *why) {
    const struct record_group *g = record_group(controller_record(r->controller), slice_of(s->group->name));
    const struct record_member *primary = g ? record_primary(g) : NULL;
    if (primary && strcmp(primary->id, s->id) != 0) return true;
    return controller_failover(r->controller, s->group->name, FAILOVER_PLANNED, s->heir[0] ? s->heir : NULL,
                               watch_now_us(&r->watch), why);
}

/* Replicas say ten times a second what they have: soon one may have everything. */
static void try_again(struct roster *r, struct server *s) {
    struct buf why = {0};
    if (replace(r, s, &why) || watch_now_us(&r->watch) > s->leaves_until_us) s->leaves_until_us = 0;
    buf_deinit(&why);
}

static bool is_gone(const struct roster *r, const struct server *s) {
    if (s->id[0] || watch_now_us(&r->watch) - (s->reply_us ? s->reply_us : s->since_us) < GONE_US)
        return false;
    return record_group(controller_record(r->controller), slice_of(s->group->name)) != NULL;
}

void roster_tend(struct roster *r) {
    LIST_FOR(at, next, &r->servers) {
        struct server *s = LIST_OWNER(at, struct server, link);
        server_tend(s);
        if (s->leaves_until_us) try_again(r, s);
        if (is_gone(r, s)) remove_server(r, s);
    }
    LIST_FOR(gone, after, &r->leaving) {
        struct server *s = LIST_OWNER(gone, struct server, link);
        server_tend(s);
        if (server_is_quiet(s)) server_destroy(&s);
    }
}

/* --- what servers say --- */

static enum member_state state_of(const char *word) {
    static const struct {
        const char *word;
        enum member_state state;
    } states[] = {{"free", MEMBER_FREE},
                  {"fenced", MEMBER_FENCED},
                  {"leading", MEMBER_LEADING},
                  {"joining", MEMBER_JOINING},
                  {"following", MEMBER_FOLLOWING}};
    for (unsigned i = 0; i < sizeof(states) / sizeof(states[0]); i++)
        if (strcmp(states[i].word, word) == 0) return states[i].state;
    return MEMBER_FREE;
}

static struct observed_state sight_of(const struct server *s) {
    bool guarded = s->kind == SERVER_TORC;
    enum member_state follows = s->said.syncs ? MEMBER_JOINING : MEMBER_FOLLOWING;
    struct observed_state sight = {.state = guarded || s->said.role != ROLE_REPLICA ? MEMBER_FREE : follows,
                                   .guarded = guarded,
                                   .is_replica = s->said.role == ROLE_REPLICA,
                                   .link_down = !guarded && !s->said.link_up,
                                   .offset = s->said.offset,
                                   .disk_fails = s->disk_fails,
                                   .priority = s->disk_fails ? 0 : (unsigned)s->said.priority,
                                   .primary_port = s->said.primary.port};
    memcpy(sight.run, s->said.run_id, sizeof(sight.run));
    if (s->beat_us) {
        sight.state = state_of(s->beat.state);
        sight.is_replica = s->beat.role == ROLE_REPLICA;
        sight.busy = s->beat.turn_ms > LONG_TURN_MS;
        sight.epoch = s->beat.epoch;
        sight.version = s->beat.version;
        sight.offset = s->beat.offset;
        memcpy(sight.run, s->beat.run, sizeof(sight.run));
    }
    snprintf(sight.primary_host, sizeof(sight.primary_host), "%.*s", RECORD_HOST_MAX, s->said.primary.host);
    return sight;
}

/* A Redis that answers, and serves nobody: its disk fails, or as the primary it loads for too long, or stays
 * a replica. */
static bool is_useless(const struct roster *r, const struct server *s) {
    int64_t now_us = watch_now_us(&r->watch),
            since_us = s->said.role_us > s->primary_us ? s->said.role_us : s->primary_us;
    if (s->disk_fails || s->primary_us == 0) return s->disk_fails;
    if (s->said.role == ROLE_REPLICA)
        return ((now_us - since_us) / 1000 - s->group->down_after_ms) / 2 > r->watch.info_period_ms;
    return s->loading_us && s->group->reboot_ms && (now_us - s->loading_us) / 1000 > s->group->reboot_ms;
}

/* INFO is no sign of life where PING gets an error. */
static void tell_sight(struct roster *r, struct server *s, bool dated) {
    struct observed_state sight = sight_of(s);
    if (s->id[0] == '\0' || s->said.role == ROLE_UNKNOWN || s->reply_us > s->ok_us) return;
    sight.info_is_stale = dated;
    sight.unhealthy = is_useless(r, s);
    controller_member_observed(r->controller, s->id, &sight, watch_now_us(&r->watch));
}

static void informed(struct server *s) {
    struct roster *r = s->watch->owner;
    if (s->said.role == ROLE_PRIMARY && (s->id[0] == '\0' || server_is_member(s)))
        for (unsigned i = 0; i < s->said.replica_count; i++)
            discovery_look_for(r, s->group, &s->said.replicas[i], false);
    if (controller_record(r->controller)->version == 0 && s->said.role == ROLE_REPLICA)
        discovery_look_for(r, s->group, &s->said.primary, true); /* there other sentinels meet */
    if (!server_is_member(s))
        discovery_judge(r, s);
    else if (s->kind == SERVER_REDIS)
        tell_sight(r, s, false);
    else
        controller_set_priority(r->controller, s->id, sight_of(s).priority);
    r->ops->informed(r->owner, s);
}

static void beats(struct server *s) {
    struct roster *r = s->watch->owner;
    static const char *const words[] = {"SEEN", "RENEWED", "REFUSED"};
    struct observed_state sight = sight_of(s);
    struct controller_answer answer = {.kind = ANSWER_SEEN};
    if (server_is_member(s))
        answer = controller_member_observed(r->controller, s->id, &sight, watch_now_us(&r->watch));
    if (sight.is_replica && s->beat.seq % SEEN_EVERY != 1) return;
    bool renewed = answer.kind == ANSWER_RENEWED;
    server_answer_beat(s, words[answer.kind], answer.kind == ANSWER_FENCED ? answer.number : s->beat.seq,
                       renewed ? answer.number : 0);
}

/* --- what the record says --- */

/* A group that others watch is watched here, too. */
static struct group_settings *settings_of(struct roster *r, const struct record_group *g) {
    struct group_settings *known = settings_find(r->settings, slice_of(g->name));
    const struct record_member *primary = record_primary(g);
    struct conf_error err;
    if (known || primary == NULL) return known;
    int64_t quorum = record_setting_number(g, "quorum", 1);
    known =
        settings_add(r->settings, slice_of(g->name), slice_of(primary->host), primary->port, quorum, &err);
    if (known == NULL)
        log_warning(r->watch.log, "The group %s cannot be watched: %s", g->name, err.text);
    else
        known->recorded = true, known->unshared = 0;
    return known;
}

static void take_member(struct roster *r, struct group_settings *g, const struct record_member *m) {
    struct server *s = roster_find(r, m->id), *there = roster_at(r, g, m->host, m->port);
    if (s == NULL) s = there ? there : roster_add(r, g, m->host, m->port);
    if (there && there != s) remove_server(r, there);
    server_move(s, m->host, m->port);
    give_id(r, s, m->id); /* another one, where a server lost its disk */
}

static void take_group(struct roster *r, const struct record_group *g) {
    struct group_settings *settings = settings_of(r, g);
    if (settings == NULL) return;
    for (unsigned i = 0; i < g->member_count; i++)
        take_member(r, settings, &g->members[i]);
    LIST_FOR(at, next, &settings->servers) {
        struct server *s = LIST_OWNER(at, struct server, mate);
        if (s->id[0] == '\0') continue;
        if (record_member(g, slice_of(s->id)) == NULL) remove_server(r, s);
        s->wants_hellos = strcmp(s->id, g->primary) == 0;
        if (!s->wants_hellos)
            s->primary_us = 0;
        else if (s->primary_us == 0)
            s->primary_us = watch_now_us(&r->watch);
    }
}

const struct record_group *record_group_near(const struct record *r, struct slice name, unsigned at) {
    bool there = at < r->group_count && slice_eq(name, slice_of(r->groups[at].name));
    return there ? &r->groups[at] : record_group(r, name);
}

void roster_record(struct roster *r, const struct record *before, const struct record *now) {
    for (unsigned i = 0; i < before->group_count; i++) {
        struct slice name = slice_of(before->groups[i].name);
        struct group_settings *gone =
            record_group_near(now, name, i) ? NULL : settings_find(r->settings, name);
        if (gone == NULL) continue;
        roster_forget(r, gone);
        settings_remove(r->settings, gone);
    }
    for (unsigned i = 0; i < now->group_count; i++)
        take_group(r, &now->groups[i]);
    LIST_FOR(at, next, &r->servers) {
        struct server *s = LIST_OWNER(at, struct server, link);
        if (!server_is_member(s) && s->said.role != ROLE_UNKNOWN) discovery_judge(r, s);
    }
}

void roster_ask_soon(struct roster *r, const char *group) {
    const struct group_settings *g = settings_find(r->settings, slice_of(group));
    if (g == NULL) return;
    LIST_FOR(at, next, (struct link *)(uintptr_t)&g->servers)
    server_ask_often(LIST_OWNER(at, struct server, mate));
}

/* --- from the watch --- */

static void up(struct server *s) {
    struct roster *r = s->watch->owner;
    if (s->id[0] && !server_is_member(s))
        controller_member_lost(r->controller, s->id, watch_now_us(&r->watch));
    r->ops->up(r->owner, s);
}
static void alive(struct server *s) {
    struct roster *r = s->watch->owner;
    if (s->kind == SERVER_REDIS) tell_sight(r, s, true);
}
static void refused(struct server *s) {
    struct roster *r = s->watch->owner;
    if (s->id[0] && s->ok_us) controller_member_lost(r->controller, s->id, watch_now_us(&r->watch));
}
static void heard(struct server *s, struct slice hello) {
    struct roster *r = s->watch->owner;
    r->ops->heard(r->owner, s, hello);
}
static void leaves(struct server *s) {
    struct roster *r = s->watch->owner;
    struct buf why = {0};
    if (!replace(r, s, &why)) {
        log_notice(r->watch.log, "%s:%u shuts down, and nobody can take its place yet: %s", s->host, s->port,
                   buf_cstr(&why));
        s->leaves_until_us = watch_now_us(&r->watch) + LEAVES_US;
    }
    buf_deinit(&why);
}
static void stays(struct server *s) {
    struct roster *r = s->watch->owner;
    s->leaves_until_us = 0;
    if (s == roster_primary(r, s->group))
        controller_abort_failover(r->controller, s->group->name, watch_now_us(&r->watch));
}

static const struct watch_ops watch_ops = {.up = up,
                                           .alive = alive,
                                           .refused = refused,
                                           .informed = informed,
                                           .beats = beats,
                                           .leaves = leaves,
                                           .stays = stays,
                                           .heard = heard};

/* --- life --- */

void roster_init(struct roster *r, const struct roster_parts *parts, struct settings *settings,
                 const struct roster_ops *ops, void *owner) {
    *r = (struct roster){.watch = {.io = parts->io,
                                   .log = parts->log,
                                   .pool = parts->pool,
                                   .ops = &watch_ops,
                                   .owner = r,
                                   .settings = settings,
                                   .info_period_ms = 10000,
                                   .ping_period_ms = 1000},
                         .settings = settings,
                         .rng = parts->rng,
                         .ops = ops,
                         .owner = owner};
    list_init(&r->servers);
    list_init(&r->leaving);
    map_init(&r->ids, 1); /* ids are random */
}

void roster_begin(struct roster *r, struct controller *controller) {
    r->controller = controller;
    memcpy(r->watch.id, controller_id(controller), SENTINEL_ID_LEN + 1);
    LIST_FOR(at, next, &r->settings->groups)
    roster_watch(r, LIST_OWNER(at, struct group_settings, link));
}

void roster_deinit(struct roster *r) {
    map_deinit(&r->ids);
}
