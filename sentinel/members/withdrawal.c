/* Withdrawal from a group (see withdrawal.h). The local state says whether this sentinel belongs in
 * `removed-by`, and each tick proposes a change if the record disagrees. */
#include "sentinel/members/withdrawal.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "sentinel/record/changes.h"
#include <stdio.h>

#define CHANGE_US 5000000
#define SETTLE_US 1000000 /* a REMOVE that MONITOR follows within this time never reaches the record */

void withdrawal_begin(struct monitored *mon, struct group_settings *g) {
    must(g->watching != GROUP_WITHDRAWN);
    g->watching = GROUP_WITHDRAWN;
    g->watching_since_us = watch_now_us(&mon->watch);
    settings_forget_scripts(g);
}

void withdrawal_end(struct monitored *mon, struct group_settings *g, struct slice host, uint16_t port) {
    must(g->watching == GROUP_WITHDRAWN);
    g->watching = GROUP_RESUMED;
    mem_free(g->resumed_host);
    g->resumed_host = mem_strndup(host.ptr, host.len);
    g->resumed_port = port;
    struct host_port at = {.port = port};
    snprintf(at.host, sizeof(at.host), "%s", g->resumed_host);
    monitored_announced(mon, g, &at);
}

static const struct server *resumed_at(const struct monitored *mon, const struct group_settings *g) {
    return monitored_find_at(mon, g, g->resumed_host, g->resumed_port);
}

/* Whether MONITOR has named a primary that is neither the group's nor managed by any sentinel. */
static bool names_another_primary(const struct monitored *mon, const struct group_settings *g) {
    const struct server *s = resumed_at(mon, g), *primary = monitored_primary(mon, g);
    return s && s != primary && server_is_up(s) && s->info.role == ROLE_PRIMARY &&
           s->reported_id[0] == '\0' &&
           (primary == NULL || strcmp(s->info.run_id, primary->info.run_id) != 0);
}

static bool should_be_listed(const struct monitored *mon, const struct group_settings *g) {
    if (g->watching == GROUP_RESUMED) return names_another_primary(mon, g);
    return g->watching == GROUP_WITHDRAWN && watch_now_us(&mon->watch) - g->watching_since_us >= SETTLE_US;
}

/* A pending change of `removed-by`. The group's settings may be freed before it is done. */
struct listing {
    struct monitored *monitored;
    char group[GROUP_NAME_MAX + 1];
};

static bool apply(void *arg, struct record *r, struct buf *why) {
    const struct listing *l = arg;
    const struct group_settings *g = settings_find(l->monitored->settings, slice_of(l->group));
    return g && record_set_withdrawn(r, l->group, controller_id(l->monitored->controller),
                                     should_be_listed(l->monitored, g), why);
}

static void applied(void *arg, const char *why_not) {
    struct listing *l = arg;
    struct group_settings *g = settings_find(l->monitored->settings, slice_of(l->group));
    if (g) g->listing = false;
    mem_free_sized(l, sizeof(*l));
}

static void propose(struct monitored *mon, struct group_settings *g) {
    struct listing *l = mem_zalloc(sizeof(*l));
    l->monitored = mon;
    snprintf(l->group, sizeof(l->group), "%s", g->name);
    g->listing = true;
    controller_change(mon->controller, apply, applied, l, CHANGE_US, watch_now_us(&mon->watch));
}

/* Whether it is known what is at the address that MONITOR named, or the attempt has been given up. */
static bool is_identified(const struct monitored *mon, const struct group_settings *g) {
    const struct server *s = resumed_at(mon, g);
    return s == NULL || s->id[0] || (server_is_up(s) && s->info.role != ROLE_UNKNOWN);
}

void withdrawal_tick(struct monitored *mon) {
    const struct record *r = controller_record(mon->controller);
    /* A change may be chosen at once, which alters the record and the groups. So each tick proposes one. */
    for (unsigned i = 0; i < r->group_count; i++) {
        struct group_settings *g = settings_find(mon->settings, slice_of(r->groups[i].name));
        if (g == NULL || g->listing) continue;
        bool listed = record_has_withdrawn(&r->groups[i], controller_id(mon->controller));
        bool wanted = should_be_listed(mon, g);
        if (listed != wanted && record_sentinel(r, slice_of(controller_id(mon->controller)))) {
            propose(mon, g);
            return;
        }
        if (g->watching == GROUP_RESUMED && !wanted && is_identified(mon, g)) g->watching = GROUP_WATCHED;
    }
}
