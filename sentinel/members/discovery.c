/* Discovery: proposes record changes for servers that the record lacks or has at another address.
 *
 * An address in a configuration line, an INFO reply or an announcement is only a hint. The sentinel
 * connects to it first, and proposes a change from what that server reports about itself. Several
 * sentinels may propose the same change; the later ones find it already made. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "sentinel/members/first_start.h"
#include "sentinel/members/monitored_int.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define CHANGE_US  5000000
#define RECHECK_US 2000000
#define SEARCH_US  500000 /* between two queries of an address, while a member is missing */

/* A pending change that adds or moves a member. It lives until member_change_done. It holds copies,
 * because the server and its group may be freed before then. */
struct member_change {
    struct monitored *monitored;
    char group[GROUP_NAME_MAX + 1], id[SENTINEL_ID_LEN + 1], host[LOOKUP_HOST_MAX + 1];
    uint16_t port;
    bool is_primary;
};

static bool apply_member_change(void *arg, struct record *r, struct buf *why) {
    const struct member_change *n = arg;
    const struct record_group *g = record_group(r, slice_of(n->group));
    if (g && record_member(g, slice_of(n->id)))
        return record_move_member(r, n->group, n->id, n->host, n->port, why);
    if (g && record_member_at(g, n->host, n->port)) return true; /* another sentinel added it first */
    if (n->is_primary) return g || record_add_group(r, n->group, n->id, n->host, n->port, why);
    return record_add_replica(r, n->group, n->id, n->host, n->port, why);
}

static void member_change_done(void *arg, const char *why_not) {
    struct member_change *n = arg;
    struct monitored *mon = n->monitored;
    if (why_not)
        log_verbose(mon->watch.log, "Could not record %s:%u as a member of %s: %s", n->host, n->port,
                    n->group, why_not);
    mem_free_sized(n, sizeof(*n));
}

static void propose_member(struct monitored *mon, const struct server *s, const char *group,
                           bool is_primary) {
    must(server_is_up(s)); /* only an identified server enters the record */
    struct member_change *n = mem_zalloc(sizeof(*n));
    *n = (struct member_change){.monitored = mon, .port = s->port, .is_primary = is_primary};
    snprintf(n->group, sizeof(n->group), "%s", group);
    /* A Torc server announces a new address itself. A Redis server can be found again only through its
     * host name, so the name is recorded. */
    char host[IO_ADDR_TEXT_MAX];
    snprintf(n->host, sizeof(n->host), "%s",
             s->kind == SERVER_TORC ? server_announced_host(s, host) : s->host);
    if (s->reported_id[0])
        snprintf(n->id, sizeof(n->id), "%s", s->reported_id);
    else
        rng_hex(mon->rng, n->id, SENTINEL_ID_LEN);
    controller_change(mon->controller, apply_member_change, member_change_done, n, CHANGE_US,
                      watch_now_us(&mon->watch));
}

/* A server that was just removed may not know it yet, and must not be rediscovered meanwhile. */
static bool is_leaving(struct monitored *mon, const struct host_port *one) {
    LIST_EACH(const struct server, s, &mon->leaving, link) {
        if (s->port == one->port && strcmp(s->host, one->host) == 0) return true;
    }
    return false;
}

void discovery_probe(struct monitored *mon, struct group_settings *g, const struct host_port *one,
                     bool wants_hellos) {
    struct server *s = monitored_find_at(mon, g, one->host, one->port);
    if (s == NULL && one->port && one->host[0] && !is_leaving(mon, one))
        s = monitored_add(mon, g, one->host, one->port);
    if (s && wants_hellos) s->wants_hellos = true;
}

void monitored_announced(struct monitored *mon, struct group_settings *g, const struct host_port *at) {
    struct server *s = monitored_find_at(mon, g, at->host, at->port);
    server_refresh_info(s ? s : monitored_add(mon, g, at->host, at->port));
}

void monitored_located(struct monitored *mon, struct group_settings *g, const struct host_port *at) {
    monitored_announced(mon, g, at);
    struct server *s = monitored_find_at(mon, g, at->host, at->port);
    s->is_located = s->id[0] == '\0';
}

/* `s` reports the id of `member`. It has moved only if it does not answer at the old address; a member that
 * answers at two addresses keeps the recorded one, unless the operator has named the other. */
static bool has_moved(const struct monitored *mon, const struct server *member, const struct server *s) {
    char host[IO_ADDR_TEXT_MAX];
    if (member->port == s->port &&
        (strcmp(member->host, s->host) == 0 || strcmp(member->host, server_announced_host(s, host)) == 0))
        return false;
    if (s->is_located && strcmp(member->reported_run_id, s->reported_run_id) == 0) return true;
    return controller_is_sdown(mon->controller, member->id) || server_is_missing(member);
}

/* Whether `s` replicates from a member of the group. It may know the primary under another name than the
 * record does, so the primary's list of replicas is checked too. */
static bool follows(const struct monitored *mon, const struct record_group *g, const struct server *s) {
    const struct server *primary = monitored_find(mon, g->primary);
    for (unsigned i = 0; primary && server_is_member(primary) && i < primary->info.replica_count; i++) {
        const struct host_port *one = &primary->info.replicas[i];
        if (one->port == s->port && strcmp(one->host, s->host) == 0) return true;
    }
    return record_member_at(g, s->info.primary.host, s->info.primary.port) != NULL;
}

/* Whether `s` is an existing member under another host name. Redis has no member id, so run ids are
 * compared. */
static bool is_alias(const struct server *s) {
    LIST_EACH(const struct server, other, &s->group->servers, group_link) {
        if (other->id[0] && strcmp(other->info.run_id, s->info.run_id) == 0) return true;
    }
    return false;
}

/* A server that takes itself for a member, against the record, was either down when it was dropped, or is
 * about to learn of its removal from another sentinel. Asking again a little later tells which. */
static bool was_removed(struct monitored *mon, struct server *s) {
    if (!s->has_group || s->is_rechecked) return s->dropped;
    if (s->recheck_us == 0) s->recheck_us = watch_now_us(&mon->watch) + RECHECK_US;
    return true;
}

/* Other sentinels and the missing member may have moved too, and know only the names in their configuration.
 * So this sentinel goes back to the names in its own, and listens for hellos on all servers of the group. */
static void search_group(struct monitored *mon, struct group_settings *g) {
    g->search_until_us = watch_now_us(&mon->watch) + 2 * SEARCH_US;
    for (const struct known_replica *k = g->replicas; k; k = k->next)
        if (lookup_is_name(k->host) && monitored_find_at(mon, g, k->host, k->port) == NULL)
            monitored_add(mon, g, k->host, k->port);
}

static void search(struct monitored *mon, struct server *s) {
    if (watch_now_us(&mon->watch) - s->searched_us < SEARCH_US) return;
    s->searched_us = watch_now_us(&mon->watch);
    if (server_is_missing(s) || controller_record(mon->controller)->version == 0) search_group(mon, s->group);
    if (!server_is_up(s) || server_is_member(s)) return;
    const struct server *member = monitored_find(mon, s->reported_id);
    if (server_is_missing(s) && lookup_is_name(s->host))
        server_reconnect(s); /* the name may have another address by now */
    else if (member && server_is_missing(member))
        server_identify(s);
}

void discovery_tick(struct monitored *mon, struct server *s) {
    search(mon, s);
    if (s->recheck_us == 0 || s->is_rechecked || watch_now_us(&mon->watch) < s->recheck_us) return;
    s->is_rechecked = true;
    if (!server_is_member(s)) server_reconnect(s);
}

/* Records the primary of a new group, or a new replica of a recorded group. A removed server keeps
 * replicating, but is not added again. */
static void consider_new_server(struct monitored *mon, struct server *s) {
    const struct record_group *g = controller_group(mon->controller, s->group->name);
    if (g == NULL && first_start_is_held(s, NULL)) return;
    if (g == NULL && s->info.role == ROLE_PRIMARY)
        propose_member(mon, s, s->group->name, true);
    else if (g == NULL)
        discovery_probe(mon, s->group, &s->info.primary, true);
    else if (s->info.role == ROLE_REPLICA && follows(mon, g, s) && !is_alias(s) && !was_removed(mon, s))
        propose_member(mon, s, g->name, false);
}

void discovery_consider(struct monitored *mon, struct server *s) {
    if (controller_record(mon->controller)->version == 0 || !server_is_up(s)) return;
    if (s->commands.reuses_address) return; /* the host name may no longer resolve to this address */
    if (server_is_foreign(s, controller_record(mon->controller)->deployment)) {
        if (s->warned_deployment == s->reported_deployment) return;
        s->warned_deployment = s->reported_deployment;
        log_warning(
            mon->watch.log,
            "%s:%u belongs to another deployment, so it cannot be a member of %s. To move it here, run "
            "'torc-ctl remove' there first",
            s->host, s->port, s->group->name);
        return;
    }
    const struct server *member = monitored_find(mon, s->reported_id);
    if (member) {
        if (has_moved(mon, member, s)) propose_member(mon, s, member->group->name, false);
    } else if (s->id[0]) {
        monitored_enlist(mon, s);
    } else if (s->info.announced) {
        consider_new_server(mon, s);
    }
}
