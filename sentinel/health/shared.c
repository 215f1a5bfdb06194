/* Members whose users or shared options differ, or that cannot hold the shared ones.
 *
 * The facts come from each member's last reply to GUARD SYNC (sentinel/members/relay.h). A member that has
 * not got the latest change yet is not compared. */
#include "sentinel/health/health.h"

static bool is_current(const struct health *h, const struct server *s) {
    return s && server_is_up(s) && s->shared.state == SHARED_COPY_KNOWN &&
           s->shared.digest == h->monitored->relay.value.digest;
}

/* The server that the group's members are compared with. For a shard it is the first shard's primary that
 * answers. Any other group may serve an unrelated application, so it is compared with its own primary. */
static const struct server *reference_of(const struct health *h, const struct record_group *g) {
    for (unsigned i = 0; g->slots && i < h->record->group_count; i++) {
        const struct server *s = monitored_find(h->monitored, h->record->groups[i].primary);
        if (h->record->groups[i].slots && is_current(h, s)) return s;
    }
    const struct server *own = monitored_find(h->monitored, g->primary);
    return is_current(h, own) ? own : NULL;
}

static void check_can_share(const struct health *h, const char *group, const struct server *s,
                            struct findings *out) {
    bool in_use = h->monitored->relay.value.count > 0;
    if (s->shared.state == SHARED_COPY_DENIED) {
        findings_add(
            out, in_use ? FINDING_PROBLEM : FINDING_NOTICE, group,
            "%s:%u does not let the sentinels share users and options, so its users are not compared either.",
            s->host, s->port);
        findings_fix(
            out,
            "There, run 'ACL SETUSER %s +guard +acl|setuser +acl|deluser +acl|list +config|set', and do "
            "not rename ACL or CONFIG.",
            s->group->login.user ? s->group->login.user : "default");
    } else if (in_use && (s->kind == SERVER_REDIS || s->shared.state == SHARED_COPY_UNSUPPORTED)) {
        findings_add(out, FINDING_PROBLEM, group,
                     "%s:%u runs Redis or an older release, so it does not get the shared users and options.",
                     s->host, s->port);
        findings_fix(out, "Upgrade it, or run 'torc-ctl remove %s %s:%u'.", group, s->host, s->port);
    }
}

static void check_copy(const char *group, const struct server *s, const struct server *reference,
                       struct findings *out) {
    const struct shared_copy *copy = &s->shared;
    if (copy->write_failed) {
        findings_add(out, FINDING_PROBLEM, group, "%s:%u cannot store the shared users and options.", s->host,
                     s->port);
        findings_fix(out, "Make its folder writable; its log has the reason.");
    }
    if (copy->option[0]) {
        findings_add(out, FINDING_PROBLEM, group, "The shared option '%s' has a different value on %s:%u.",
                     copy->option, s->host, s->port);
        findings_fix(out, "Run 'torc-ctl config get %s', then 'torc-ctl config set %s VALUE'.", copy->option,
                     copy->option);
        findings_fix_with_file(out, "Set that option" FIX_THEN_APPLY);
    }
    if (reference && copy->users_digest != reference->shared.users_digest) {
        findings_add(out, FINDING_PROBLEM, group, "The users of %s:%u differ from those of %s:%u.", s->host,
                     s->port, reference->host, reference->port);
        findings_fix(out, "Run 'torc-ctl user sync %s:%u', or name the member whose users are right.",
                     reference->host, reference->port);
        findings_fix_with_file(out,
                               "Run 'torc-ctl apply' with the current file. If they still differ, run "
                               "'torc-ctl user sync %s:%u', or name the member whose users are right.",
                               reference->host, reference->port);
    }
}

void check_shared(const struct health *h, const struct record_group *g, struct findings *out) {
    const struct server *reference = reference_of(h, g);
    for (unsigned i = 0; i < g->member_count; i++) {
        const struct server *s = monitored_find(h->monitored, g->members[i].id);
        if (is_current(h, s))
            check_copy(g->name, s, reference, out);
        else if (s && server_is_up(s))
            check_can_share(h, g->name, s, out);
    }
}
