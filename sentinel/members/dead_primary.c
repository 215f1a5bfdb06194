/* Recognises a group whose primary is dead, and records it (see dead_primary.h). */
#include "sentinel/members/dead_primary.h"
#include "common/base/mem.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

/* The least wait for the primary, which may only be starting more slowly than the sentinels. */
#define WAIT_MS   5000
#define CHANGE_US 1000000

static bool is_orphan(const struct server *s, const struct server *primary) {
    char host[IO_ADDR_TEXT_MAX];
    const struct host_port *its = &s->info.primary;
    return server_is_up(s) && s->info.role == ROLE_REPLICA && s->info.announced &&
           its->port == primary->port &&
           (strcmp(its->host, primary->host) == 0 ||
            strcmp(its->host, server_announced_host(primary, host)) == 0);
}

static bool has_lower_address(const struct server *a, const struct server *b) {
    int order = strcmp(a->host, b->host);
    return order ? order < 0 : a->port < b->port;
}

struct server *dead_primary_stand_in(const struct monitored *mon, const struct group_settings *g) {
    const struct server *primary = monitored_find_at(mon, g, g->host, g->port);
    int64_t wait_ms = g->down_after_ms > WAIT_MS ? g->down_after_ms : WAIT_MS;
    if (primary == NULL || server_is_up(primary)) return NULL;
    if ((watch_now_us(&mon->watch) - (primary->reply_us ? primary->reply_us : primary->since_us)) / 1000 <
        wait_ms)
        return NULL;
    struct server *lowest = NULL;
    bool has_data = false;
    LIST_EACH(struct server, s, &g->servers, group_link) {
        if (s->reported_id[0]) return NULL; /* the group has a record, which is joined or rebuilt */
        if (!is_orphan(s, primary)) continue;
        if (s->info.link_up || s->info.syncs) return NULL; /* only this sentinel cannot reach the primary */
        has_data |= s->info.offset > 1; /* a replica that has never synced reports 0 or 1 */
        if (lowest == NULL || has_lower_address(s, lowest)) lowest = s;
    }
    return has_data ? lowest : NULL;
}

/* It holds copies, because the servers may be freed before the change is done. */
struct group_change {
    char name[GROUP_NAME_MAX + 1];
    unsigned count;
    struct {
        char id[SENTINEL_ID_LEN + 1];
        struct host_port at;
    } members[RECORD_MEMBERS_MAX]; /* the primary first */
};

static bool add_group(void *arg, struct record *r, struct buf *why) {
    const struct group_change *c = arg;
    if (!record_add_group(r, c->name, c->members[0].id, c->members[0].at.host, c->members[0].at.port, why))
        return false;
    for (unsigned i = 1; i < c->count; i++) /* an address that is taken is left out */
        record_add_member(r, c->name, c->members[i].id, c->members[i].at.host, c->members[i].at.port, why);
    return true;
}

static void add_group_done(void *arg, const char *why_not) { /* after a failure, the next call tries again */
    mem_free(arg);
}

static void append(struct group_change *c, struct monitored *mon, const struct server *s) {
    if (c->count == RECORD_MEMBERS_MAX) return;
    rng_hex(mon->rng, c->members[c->count].id, SENTINEL_ID_LEN);
    memcpy(c->members[c->count].at.host, s->host, sizeof(s->host));
    c->members[c->count++].at.port = s->port;
}

static void propose_group(struct monitored *mon, struct group_settings *g) {
    const struct server *primary = monitored_find_at(mon, g, g->host, g->port);
    struct group_change *c = mem_zalloc(sizeof(*c));
    snprintf(c->name, sizeof(c->name), "%s", g->name);
    append(c, mon, primary);
    LIST_EACH(const struct server, s, &g->servers, group_link) {
        if (is_orphan(s, primary)) append(c, mon, s);
    }
    log_notice(mon->watch.log,
               "The primary of %s does not answer, so the group is recorded from its %u replicas", g->name,
               c->count - 1);
    controller_change(mon->controller, add_group, add_group_done, c, CHANGE_US, watch_now_us(&mon->watch));
}

/* Sentinels that have not joined yet listen on a Redis replica, which stores no offer for them. So hellos
 * continue there until the record has a living primary. */
static void keep_hellos_on_replicas(struct monitored *mon, struct group_settings *g) {
    const struct server *primary = monitored_primary(mon, g);
    if (primary == NULL || primary->reply_us) return;
    LIST_EACH(struct server, s, &g->servers, group_link) {
        s->wants_hellos |= s->kind == SERVER_REDIS;
    }
}

void dead_primary_propose_groups(struct monitored *mon) {
    const struct record *r = controller_record(mon->controller);
    LIST_FOR(at, next, &mon->settings->groups) {
        struct group_settings *g = LIST_OWNER(at, struct group_settings, link);
        keep_hellos_on_replicas(mon, g);
        if (!dead_primary_stand_in(mon, g) || record_group(r, slice_of(g->name))) continue;
        propose_group(mon, g);
        return; /* the change may complete at once, and alter the list */
    }
}
