/* `torc-ctl standby` and `torc-ctl switch`. Each makes one change of the record, and then only watches the
 * sentinels do the rest. So it can be interrupted and repeated. `torc-ctl takeover` is in recover.c. */
#include "common/sites/standby.h"
#include "common/sites/zones.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/handover.h"
#include "ctl/core/takeover_wait.h"
#include "ctl/core/view.h"
#include <stdio.h>

#define STALL_MS   30000 /* without another group that is done */
#define REFRESH_MS 3000  /* between requests for fresh sites */

static bool is_serving(const struct record_group *g, const struct member_view *members) {
    const struct member_view *primary = &members[record_primary(g) - g->members];
    return primary->known && !primary->down && primary->condition[0] == '\0';
}

/* The number of groups that do not work yet as `standby` demands, or UINT32_MAX if that is not known. */
static unsigned groups_left(struct ctl *c, const char *standby) {
    struct view v = {0};
    unsigned left = UINT32_MAX;
    if (!view_fetch(&v, &c->link) || !view_observe(&v, &c->link)) {
        ctl_connect_sentinel(c);
    } else if (strcmp(v.record.standby, standby) == 0) {
        const struct member_view *members = v.members;
        left = 0;
        for (unsigned i = 0; i < v.record.group_count; members += v.record.groups[i++].member_count)
            left += !standby_is_settled(&v.record, &v.record.groups[i]) ||
                    !is_serving(&v.record.groups[i], members);
    }
    view_deinit(&v);
    return left;
}

static int await_groups(struct ctl *c, const char *command, const char *standby) {
    char sentence[RECORD_SITE_MAX + 64] = "There is no standby site now.";
    unsigned fewest = UINT32_MAX;
    CTL_WAIT(w, &c->link, STALL_MS) {
        unsigned left = groups_left(c, standby);
        if (left == 0) break;
        if (left < fewest) {
            ctl_say(c, "Waiting for %u group%s.\n", left, left == 1 ? "" : "s");
            fewest = left;
            ctl_wait_progress(&w);
        } else if (ctl_wait_is_last(&w)) {
            return ctl_fail(command, "it has not finished, and the sentinels keep trying; 'torc-ctl check' "
                                     "shows what they wait for");
        }
    }
    ctl_connect_sentinel(c); /* the voters may be others now */
    if (standby[0]) snprintf(sentence, sizeof(sentence), "Done: %s is the standby site.", standby);
    return ctl_done(c, sentence);
}

/* The sites of new processes take a while to reach the record, and replicas a moment to follow a primary. */
static bool is_worth_retrying(const struct buf *refusal, int64_t waited_ms) {
    if (ctl_is_error(refusal, ERROR_NOT_KNOWN_YET)) return true;
    return waited_ms < CTL_WAIT_BRIEF_MS && ctl_is_error(refusal, ERROR_GROUP_NOT_READY);
}

/* The sentinel that makes a change may lose its vote by it, and then cannot tell whether it took effect. */
static bool send_change(struct ctl *c, const char *step, const char *site) {
    bool has_reconnected = false;
    CTL_WAIT(w, &c->link, CTL_WAIT_MS) {
        const struct buf *reply = ctl_command(&c->link, "SENTINEL", "STANDBY", step, site, NULL);
        if (ctl_is_ok(&c->link, reply)) return true;
        bool reconnects = !has_reconnected && ctl_is_error(reply, ERROR_AT_STANDBY);
        if (ctl_wait_is_last(&w) || (!reconnects && !is_worth_retrying(reply, w.waited_ms))) break;
        if (w.looks == 1 || ctl_wait_every(&w, REFRESH_MS))
            ctl_command(&c->link, "SENTINEL", "HEALTH", NULL); /* it asks for fresh sites */
        if (reconnects && !ctl_connect_sentinel(c)) return false;
        has_reconnected |= reconnects;
    }
    return false;
}

static bool server_answers(struct ctl *c, const struct record_member *m) {
    struct ctl_link link;
    struct address address = ADDRESS_OF(m);
    ctl_server_link_init(c, &link);
    bool answers = ctl_link_reach(&link, address.text, CTL_GIVE_UP_MS) || link.login_rejected;
    ctl_link_deinit(&link);
    return answers;
}

/* Returns NULL if the standby may end. */
static const char *obstacle_to_ending(struct ctl *c) {
    struct view v = {0};
    const char *obstacle = view_fetch(&v, &c->link) && view_observe(&v, &c->link) ? NULL : c->link.why;
    if (obstacle == NULL && v.record.standby[0]) {
        const struct member_view *seen = v.members;
        for (const struct record_group *g = v.record.groups; g < v.record.groups + v.record.group_count; g++)
            for (unsigned i = 0; !obstacle && i < g->member_count; i++, seen++)
                if (seen->known ? seen->down : !server_answers(c, &g->members[i]))
                    obstacle =
                        "servers are down, and this change or failovers would wait for them. Start them, or "
                        "take them out with 'torc-ctl remove'. If 'acks' needs them, add replacements first";
    }
    view_deinit(&v);
    return obstacle;
}

int ctl_standby(struct ctl *c, int count, char **words) {
    bool none = false;
    const struct ctl_option options[] = {{"--none", .flag = &none}, {0}};
    if (!ctl_take_options(options, &count, words) || count != !none) return CTL_USAGE;
    if (!none && !zones_is_name(slice_of(words[0])))
        return ctl_fail(words[0], "that is not the name of a site");
    const char *obstacle = none ? obstacle_to_ending(c) : NULL;
    if (obstacle) return ctl_fail("standby", obstacle);
    if (!send_change(c, none ? "OFF" : "SET", none ? NULL : words[0]))
        return ctl_fail("standby", c->link.why);
    return await_groups(c, "standby", none ? "" : words[0]);
}

static int switch_to(struct ctl *c, const struct record *r, const char *site) {
    if (r->standby[0] == '\0')
        return ctl_fail("switch", "there is no standby site; 'torc-ctl standby' names one");
    if (!sites_has(r, site)) return ctl_fail(site, "the deployment has no such site");
    const char *former = sites_is_standby(r, site) ? standby_other_site(r, site) : r->standby;
    if (sites_is_standby(r, site)) {
        for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
            if (!sites_is_standby(r, record_primary(g)->site) && handover_ends_operation(c, g->name))
                return ctl_fail("switch has changed nothing. Repeat it when this has ended", c->link.why);
        ctl_say(c,
                "%s will become the main site, and %s the standby. Each group pauses for one handover, and "
                "no write is lost.\n",
                site, former);
        if (!ctl_confirm(c)) return ctl_declined(c);
        takeover_wait(c, NULL);
    } else {
        ctl_say(c, "%s is the main site already.\n", site);
        if (c->dry_run) return 0;
    }
    return send_change(c, "SWITCH", site) ? await_groups(c, "switch", former)
                                          : ctl_fail("switch", c->link.why);
}

int ctl_switch(struct ctl *c, int count, char **words) {
    struct view v = {0};
    int code = view_fetch(&v, &c->link) ? switch_to(c, &v.record, words[0]) : ctl_fail("switch", c->link.why);
    view_deinit(&v);
    return code;
}
