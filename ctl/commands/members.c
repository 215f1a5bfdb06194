/* `torc-ctl add`, `remove` and `acks`: the members of a group, and how many of them must have a write. */
#include "common/base/num.h"
#include "common/metrics/info_text.h"
#include "common/sites/zones.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/managed.h"
#include "ctl/core/differences.h"
#include "ctl/core/takeover_wait.h"
#include "ctl/core/view.h"
#include <stdio.h>

/* A change that takes two steps: higher `acks`, or the removal of a replica from a group with `acks`. A
 * promotion between the steps cancels it (docs/internals/failover.md). */
struct group_change {
    const char *group;
    const char *acks, *address; /* one of them is set */
    enum acks_from from;
};

enum change_state { CHANGE_FAILED, CHANGE_PENDING, CHANGE_CANCELLED, CHANGE_IN_FORCE };

static const struct record_member *member_at(const struct record_group *g, const char *address) {
    struct address parsed;
    return address_parse(&parsed, address) ? record_member_at(g, parsed.host, parsed.port) : NULL;
}

static enum change_state state_in(const struct record_group *g, const struct group_change *change) {
    if (change->address) {
        const struct record_member *m = member_at(g, change->address);
        return m == NULL ? CHANGE_IN_FORCE : m->leaving ? CHANGE_PENDING : CHANGE_CANCELLED;
    }
    uint64_t acks;
    if (!num_parse_uint64(change->acks, strlen(change->acks), &acks) || record_acks(g) != acks ||
        record_acks_from(g) != change->from)
        return CHANGE_CANCELLED;
    return g->coming || (g->other_zone && !zones_are_proven(g)) ? CHANGE_PENDING : CHANGE_IN_FORCE;
}

/* Also sets the group's epoch. A group that does not exist is left to the sentinel's error. */
static enum change_state fetch_state(struct ctl *c, const struct group_change *change, uint64_t *epoch) {
    struct view v;
    bool fetched = view_fetch(&v, &c->link);
    const struct record_group *g = fetched ? record_group(&v.record, slice_of(change->group)) : NULL;
    enum change_state state = g ? state_in(g, change) : fetched ? CHANGE_CANCELLED : CHANGE_FAILED;
    *epoch = g ? g->epoch : 0;
    view_deinit(&v);
    return state;
}

/* SENTINEL HEALTH makes the sentinel ask the servers for their present zones and sites. */
bool ctl_send_when_located(struct ctl *c, const char *word, const char *name, const char *value,
                           const char *flag) {
    CTL_WAIT(w, &c->link, CTL_WAIT_BRIEF_MS) {
        if (ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", word, name, value, flag, NULL)))
            return true;
        if (!ctl_failed_with(&c->link, ERROR_NOT_KNOWN_YET)) break;
        if (w.looks == 1) ctl_command(&c->link, "SENTINEL", "HEALTH", NULL);
    }
    return false;
}

bool ctl_send_acks(struct ctl *c, const char *group, const char *acks, enum acks_from from) {
    const char *flag = zones_demand_flag(from);
    if (ctl_send_when_located(c, "ACKS", group, acks, flag ? flag + strlen("--") : NULL)) return true;
    if (flag && ctl_failed_with(&c->link, ERROR_ARITY))
        snprintf(c->link.why, sizeof(c->link.why),
                 "the sentinel runs a release that cannot demand another zone; upgrade it first");
    return false;
}

static bool send_change(struct ctl *c, const struct group_change *change) {
    if (change->address) return ctl_send_with_address(c, "DROP", change->group, change->address, NULL);
    return ctl_send_acks(c, change->group, change->acks, change->from);
}

/* Sends the change, and again after each promotion that cancels it. Returns 0 once it is in force. */
static int make_change(struct ctl *c, const struct group_change *change) {
    const char *what = change->address ? change->address : change->group;
    uint64_t sent_epoch, epoch;
    enum change_state state = fetch_state(c, change, &sent_epoch);
    if (state != CHANGE_PENDING && !send_change(c, change)) return ctl_fail(what, c->link.why);
    CTL_WAIT(w, &c->link, CTL_WAIT_MS) {
        state = fetch_state(c, change, &epoch);
        if (state == CHANGE_FAILED) return ctl_fail(what, c->link.why);
        if (state == CHANGE_IN_FORCE) return 0;
        if (state == CHANGE_CANCELLED) {
            if (epoch == sent_epoch || epoch == 0)
                return ctl_fail(what, "another change has replaced this one");
            ctl_say(c, "A failover has cancelled the change. Sending it again.\n");
            sent_epoch = epoch;
            if (!send_change(c, change)) return ctl_fail(what, c->link.why);
        }
        if (ctl_wait_tells(&w)) ctl_say(c, "Waiting until enough replicas have the primary's data.\n");
    }
    return ctl_fail(what,
                    "the change is not in force yet, because the primary is down or too few replicas have "
                    "its data. It stays pending, but a failover would cancel it. See 'torc-ctl status', and "
                    "repeat this command");
}

/* A server that is down may be added, and `check` reports it later. */
static bool lacks_pins(struct ctl *c, const char *at) {
    struct ctl_link link;
    ctl_server_link_init(c, &link);
    const struct buf *reply =
        ctl_link_reach(&link, at, CTL_GIVE_UP_MS) ? ctl_command(&link, "INFO", "cluster", NULL) : NULL;
    bool lacks = reply && ctl_is_ok(&link, reply) && !info_text_has(buf_slice(reply), "cluster_pins");
    ctl_link_deinit(&link);
    return lacks;
}

static bool is_in_site(struct ctl *c, const char *at, const char *site) {
    struct ctl_link link;
    ctl_server_link_init(c, &link);
    bool is_there =
        ctl_link_reach(&link, at, CTL_GIVE_UP_MS) &&
        slice_eq(info_text_field(ctl_reply_bytes(ctl_command(&link, "INFO", "server", NULL)), "site"),
                 slice_of(site));
    ctl_link_deinit(&link);
    return is_there ||
           ctl_error(c, "the group's keys must stay in %s, and this server does not report that site", site);
}

/* The new replica has the shared users and options by now. */
static void report_differences(struct ctl *c, const char *group, const char *at) {
    struct view v;
    struct buf members = {0};
    struct findings found = {0};
    const struct record_group *g = view_fetch(&v, &c->link) ? record_group(&v.record, slice_of(group)) : NULL;
    if (g) {
        differences_list_members(g, &members);
        members.len = strcspn(buf_cstr(&members), ","); /* the primary */
        buf_printf(&members, ",%s", at);
        differences_find(c, &(struct listed_group){.name = group, .members = buf_cstr(&members)}, NULL,
                         &found);
    }
    differences_report(c, &found);
    buf_deinit(&members);
    view_deinit(&v);
}

int ctl_add(struct ctl *c, int count, char **words) {
    const char *group = words[0], *at = words[1];
    struct view v;
    uint64_t deployment = view_fetch(&v, &c->link) ? v.record.deployment : 0;
    const struct record_group *g = record_group(&v.record, slice_of(group));
    bool needs_pins = v.record.pins.count && g && g->slots;
    bool may_store = g == NULL || !g->home.only || is_in_site(c, at, g->home.site);
    view_deinit(&v);
    if (!may_store) return ctl_fail(at, c->error);
    if (needs_pins && lacks_pins(c, at))
        return ctl_fail(at,
                        "the deployment has pins, so it needs a release with pins and 'cluster-enabled yes'");
    if (ctl_is_foreign(&c->link, &c->server_login, at, deployment) || !ctl_connect_sentinel(c))
        return ctl_fail(at, c->link.why);
    ctl_say(c, "%s will become a replica of %s. Its current data will be replaced by the group's data.\n", at,
            group);
    if (!ctl_confirm(c)) return ctl_declined(c);
    if (!ctl_send_with_address(c, "ADD", group, at, NULL)) return ctl_fail(at, c->link.why);
    ctl_mark_managed(c, at);
    if (!ctl_await_members(c, group, at, true)) return 1;
    report_differences(c, group, at);
    return ctl_done(c, "Done.");
}

/* REMOVE is for an older sentinel, where it concerns the whole deployment, and for a group that never reached
 * the record. */
static const struct buf *remove_group(struct ctl *c, const char *group) {
    const struct buf *reply = ctl_command(&c->link, "SENTINEL", "DROP-GROUP", group, NULL);
    if (reply == NULL || ctl_is_ok(&c->link, reply)) return reply;
    bool is_unknown =
        ctl_failed_with(&c->link, ERROR_UNKNOWN_SUBCOMMAND) || ctl_failed_with(&c->link, ERROR_NOT_MONITORED);
    return is_unknown ? ctl_command(&c->link, "SENTINEL", "REMOVE", group, NULL) : reply;
}

static void warn_of_last_successor(struct ctl *c, const char *group, const char *at) {
    struct view v;
    unsigned ready = 0;
    bool is_ready = false;
    const struct record_group *g =
        takeover_observe(&v, &c->link, group) ? record_group(&v.record, slice_of(group)) : NULL;
    for (unsigned i = 0; g && i < g->member_count; i++) {
        const struct member_view *m = &view_members(&v, g)[i];
        if (m->primary || m->takeover.obstacle != TAKEOVER_READY) continue;
        ready++;
        is_ready |= strcmp(ADDRESS_OF(&g->members[i]).text, at) == 0;
    }
    if (is_ready && ready == 1) ctl_say(c, "WARNING: no other replica of %s is ready to take over.\n", group);
    view_deinit(&v);
}

int ctl_remove(struct ctl *c, int count, char **words) {
    const char *group = words[0], *at = count == 2 ? words[1] : NULL;
    uint64_t epoch;
    /* The sentinels take the removal of a stranger for a repetition, and a mistyped address would succeed. */
    if (at && fetch_state(c, &(struct group_change){group, .address = at}, &epoch) == CHANGE_IN_FORCE)
        return ctl_fail(at, "it is no member of that group; 'torc-ctl status' lists the members");
    if (at) warn_of_last_successor(c, group, at);
    if (at)
        ctl_say(c, "%s will be removed from %s; it keeps running.\n", at, group);
    else
        ctl_say(c, "%s will no longer be monitored; its servers keep running.\n", group);
    if (!ctl_confirm(c)) return ctl_declined(c);
    if (at == NULL) return ctl_report(c, group, remove_group(c, group));
    int code = make_change(c, &(struct group_change){group, .address = at});
    return code ? code : ctl_done(c, "Done.");
}

int ctl_acks(struct ctl *c, int count, char **words) {
    bool other_zone = false, other_site = false;
    const struct ctl_option options[] = {
        {"--other-zone", .flag = &other_zone}, {"--other-site", .flag = &other_site}, {0}};
    if (!ctl_take_options(options, &count, words) || count != 2) return CTL_USAGE;
    const char *group = words[0], *number = words[1];
    enum acks_from from = other_site ? ACKS_OTHER_SITE : other_zone ? ACKS_OTHER_ZONE : ACKS_ANYWHERE;
    struct view v;
    const struct record_group *g = view_fetch(&v, &c->link) ? record_group(&v.record, slice_of(group)) : NULL;
    enum acks_from before = g ? record_acks_from(g) : ACKS_ANYWHERE;
    view_deinit(&v);
    if (before > from)
        ctl_say(c, "%s will no longer demand another %s; --other-%s keeps that.\n", group, zones_noun(before),
                zones_noun(before));
    int code = make_change(c, &(struct group_change){group, .acks = number, .from = from});
    if (code) return code;
    ctl_say(c, "Writes to %s are acknowledged when %s of its replicas%s have them.\n", group, number,
            other_site   ? " outside the primary's site"
            : other_zone ? " outside the primary's zone"
                         : "");
    return ctl_done(c, "Done.");
}
