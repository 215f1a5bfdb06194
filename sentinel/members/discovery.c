/* Servers that the record does not have, or has at another address. */
#include "common/base/mem.h"
#include "sentinel/members/roster_int.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define CHANGE_US 5000000

/* What is to be changed, for as long as that takes. */
struct newcomer {
    struct roster *roster;
    char group[GROUP_NAME_MAX + 1], id[SENTINEL_ID_LEN + 1], host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
    bool is_primary;
};

static bool record_newcomer(void *arg, struct record *r, struct buf *why) {
    const struct newcomer *n = arg;
    const struct record_group *g = record_group(r, slice_of(n->group));
    if (g && record_member(g, slice_of(n->id)))
        return record_move_member(r, n->group, n->id, n->host, n->port, why);
    if (g && record_member_at(g, n->host, n->port)) return true; /* another sentinel was faster */
    if (n->is_primary) return g || record_add_group(r, n->group, n->id, n->host, n->port, why);
    return record_add_member(r, n->group, n->id, n->host, n->port, why);
}

static void newcomer_recorded(void *arg, const char *why_not) {
    struct newcomer *n = arg;
    struct roster *r = n->roster;
    if (why_not)
        log_verbose(r->watch.log, "%s:%u is not recorded as a member of %s: %s", n->host, n->port, n->group,
                    why_not);
    mem_free_sized(n, sizeof(*n));
}

static void record_it(struct roster *r, const struct server *s, const char *group, bool is_primary) {
    struct newcomer *n = mem_zalloc(sizeof(*n));
    *n = (struct newcomer){.roster = r, .port = s->port, .is_primary = is_primary};
    snprintf(n->group, sizeof(n->group), "%s", group);
    /* A Torc tells when it moves; a Redis is found again only by its name. */
    char host[IO_ADDR_TEXT_MAX];
    snprintf(n->host, sizeof(n->host), "%s", s->kind == SERVER_TORC ? server_announced(s, host) : s->host);
    if (s->own_id[0])
        snprintf(n->id, sizeof(n->id), "%s", s->own_id);
    else
        rng_hex(r->rng, n->id, SENTINEL_ID_LEN);
    controller_change(r->controller, record_newcomer, newcomer_recorded, n, CHANGE_US,
                      watch_now_us(&r->watch));
}

/* It may not know yet that it was taken out. */
static bool is_leaving(struct roster *r, const struct named *one) {
    LIST_FOR(at, next, &r->leaving) {
        const struct server *s = LIST_OWNER(at, struct server, link);
        if (s->port == one->port && strcmp(s->host, one->host) == 0) return true;
    }
    return false;
}

void discovery_look_for(struct roster *r, struct group_settings *g, const struct named *one,
                        bool wants_hellos) {
    struct server *s = roster_at(r, g, one->host, one->port);
    if (s == NULL && one->port && one->host[0] && !is_leaving(r, one))
        s = roster_add(r, g, one->host, one->port);
    if (s && wants_hellos) s->wants_hellos = true;
}

void roster_announced(struct roster *r, struct group_settings *g, const struct named *at) {
    struct server *s = roster_at(r, g, at->host, at->port);
    server_ask_often(s ? s : roster_add(r, g, at->host, at->port));
}

/* `s` is that member. One that answers at two addresses stays where it is. */
static bool has_moved(const struct roster *r, const struct server *member, const struct server *s) {
    if (member->port == s->port && strcmp(member->host, s->host) == 0) return false;
    return controller_is_sdown(r->controller, member->id);
}

/* The replica may know its primary by another name than the record does. */
static bool follows(const struct roster *r, const struct record_group *g, const struct server *s) {
    const struct server *primary = roster_find(r, g->primary);
    for (unsigned i = 0; primary && server_is_member(primary) && i < primary->said.replica_count; i++) {
        const struct named *one = &primary->said.replicas[i];
        if (one->port == s->port && strcmp(one->host, s->host) == 0) return true;
    }
    return record_member_at(g, s->said.primary.host, s->said.primary.port) != NULL;
}

/* A member under another name: a Redis has no id but that of its run. */
static bool is_alias(const struct server *s) {
    LIST_FOR(at, next, &s->group->servers) {
        const struct server *other = LIST_OWNER(at, struct server, mate);
        if (other->id[0] && strcmp(other->said.run_id, s->said.run_id) == 0) return true;
    }
    return false;
}

/* It follows, or leads, a server of its group. One that was taken out goes on to follow, and stays out. */
static void judge_newcomer(struct roster *r, const struct server *s) {
    const struct record_group *g = record_group(controller_record(r->controller), slice_of(s->group->name));
    if (g == NULL && s->said.role == ROLE_PRIMARY)
        record_it(r, s, s->group->name, true);
    else if (g == NULL)
        discovery_look_for(r, s->group, &s->said.primary, true);
    else if (s->said.role == ROLE_REPLICA && !s->dropped && follows(r, g, s) && !is_alias(s))
        record_it(r, s, g->name, false);
}

void discovery_judge(struct roster *r, struct server *s) {
    if (controller_record(r->controller)->version == 0 || !server_is_up(s)) return;
    const struct server *member = roster_find(r, s->own_id);
    if (member) {
        if (has_moved(r, member, s)) record_it(r, s, member->group->name, false);
    } else if (s->id[0]) {
        orders_claim(r, s);
    } else if (s->said.announced) {
        judge_newcomer(r, s);
    }
}
