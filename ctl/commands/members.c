/* `torc-ctl add`, `remove` and `acks`: the members of a group, and how many of them must have a write. */
#include "ctl/commands/commands.h"
#include "ctl/commands/managed.h"
#include "ctl/core/view.h"
#include <stdio.h>

/* A server that is down may be added, and `check` reports it later. */
static bool lacks_pins(struct ctl *c, const char *at) {
    struct ctl_link link;
    ctl_server_link_init(c, &link);
    const struct buf *reply =
        ctl_link_reach(&link, at, CTL_GIVE_UP_MS) ? ctl_command(&link, "INFO", "cluster", NULL) : NULL;
    bool lacks = reply && ctl_is_ok(&link, reply) && !ctl_reply_contains(reply, "cluster_pins:");
    ctl_link_deinit(&link);
    return lacks;
}

int ctl_add(struct ctl *c, int count, char **words) {
    const char *group = words[0], *at = words[1];
    struct view v;
    uint64_t deployment = view_fetch(&v, &c->link) ? v.record.deployment : 0;
    const struct record_group *g = record_group(&v.record, slice_of(group));
    bool needs_pins = v.record.pins.count && g && g->slots;
    view_deinit(&v);
    if (needs_pins && lacks_pins(c, at))
        return ctl_fail(at,
                        "the deployment has pins, so it needs a release with pins and 'cluster-enabled yes'");
    if (ctl_is_foreign(&c->link, &c->server_login, at, deployment) || !ctl_connect_sentinel(c))
        return ctl_fail(at, c->link.why);
    printf("%s will become a replica of %s. Its current data will be replaced by the group's data.\n", at,
           group);
    if (!ctl_confirm(c)) return ctl_declined(c);
    if (!ctl_send_with_address(c, "ADD", group, at, NULL)) return ctl_fail(at, c->link.why);
    ctl_mark_managed(&c->link, &c->server_login, at);
    puts("Done.");
    return 0;
}

/* REMOVE is for an older sentinel, where it concerns the whole deployment, and for a group that never reached
 * the record. */
static const struct buf *remove_group(struct ctl *c, const char *group) {
    const struct buf *reply = ctl_command(&c->link, "SENTINEL", "DROP-GROUP", group, NULL);
    if (reply == NULL || ctl_is_ok(&c->link, reply)) return reply;
    bool is_unknown = strstr(c->link.why, "unknown subcommand") || strstr(c->link.why, "No such master");
    return is_unknown ? ctl_command(&c->link, "SENTINEL", "REMOVE", group, NULL) : reply;
}

int ctl_remove(struct ctl *c, int count, char **words) {
    const char *group = words[0], *at = count == 2 ? words[1] : NULL;
    if (at)
        printf("%s will be removed from %s; it keeps running.\n", at, group);
    else
        printf("%s will no longer be monitored; its servers keep running.\n", group);
    if (!ctl_confirm(c)) return ctl_declined(c);
    if (at == NULL) return ctl_report(c, group, remove_group(c, group));
    if (!ctl_send_with_address(c, "DROP", group, at, NULL)) return ctl_fail(at, c->link.why);
    puts("Done.");
    return 0;
}

int ctl_acks(struct ctl *c, int count, char **words) {
    const char *group = words[0], *number = words[1];
    printf("Writes to %s are acknowledged when %s of its replicas have them.\n", group, number);
    return ctl_report(c, group, ctl_command(&c->link, "SENTINEL", "ACKS", group, number, NULL));
}
