/* `torc-ctl failover`: asks the sentinels for a new primary, and waits until the group has one. */
#include "common/record/record.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/handover.h"
#include "ctl/core/takeover_wait.h"
#include <stdio.h>
#include <stdlib.h>

#define HEARTBEAT_MS 1000

/* A group's epoch and the address of its primary. */
struct primary_info {
    uint64_t epoch;
    struct address at;
};

static bool fetch_primary(struct ctl *c, const char *group, struct primary_info *out) {
    const struct buf *reply = ctl_command(&c->link, "SENTINEL", "MASTER", group, NULL);
    struct buf host = {0}, text = {0};
    if (!ctl_is_ok(&c->link, reply)) return false;
    out->epoch = strtoull(ctl_field(buf_slice(reply), "config-epoch", &text), NULL, 10);
    out->at = address_make(ctl_field(buf_slice(reply), "ip", &host),
                           (unsigned)strtoul(ctl_field(buf_slice(reply), "port", &text), NULL, 10));
    buf_deinit(&host);
    buf_deinit(&text);
    return true;
}

/* The sentinel refuses while no successor is ready to take over. Another failover may replace the primary
 * meanwhile, which makes the request needless. */
static bool request_handover(struct ctl *c, const char *group, struct primary_info *old) {
    struct takeover_seen seen = {0};
    int64_t under_way_ms = 0;
    CTL_WAIT(w, &c->link, TAKEOVER_STALL_MS) {
        struct primary_info now;
        bool is_under_way = takeover_wait_ask(c, &w, group, &seen);
        if (!fetch_primary(c, group, &now)) return false;
        if (now.epoch != old->epoch && strcmp(now.at.text, old->at.text) != 0) return true;
        *old = now;
        if (ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "FAILOVER", group, NULL))) return true;
        /* The heartbeat of a successor that has just become ready may still be due. */
        if (is_under_way) under_way_ms = w.waited_ms;
        if (seen.advances == 0 || w.waited_ms > under_way_ms + HEARTBEAT_MS) break;
    }
    return false;
}

/* Returns only when the new primary is in place, so that a script can stop the old one next. */
int ctl_failover(struct ctl *c, int count, char **words) {
    bool forced = false;
    const struct ctl_option options[] = {{"--force", .flag = &forced}, {0}};
    if (!ctl_take_options(options, &count, words) || count != 1) return CTL_USAGE;
    const char *group = words[0];
    struct primary_info old, now;
    if (!fetch_primary(c, group, &old)) return ctl_fail(group, c->link.why);
    if (handover_ends_operation(c, group)) {
        char refusal[sizeof(c->link.why) + RECORD_NAME_MAX + 64];
        snprintf(refusal, sizeof(refusal), "%s. Wait for its end, or run 'torc-ctl failover %s --force'",
                 c->link.why, group);
        if (!forced) return ctl_fail("failover", refusal);
        ctl_say(c, "WARNING: %s.\n", c->link.why);
    }
    if (forced)
        ctl_say(c,
                "The most up-to-date server of %s will become its primary. Writes that only unreachable "
                "servers have are "
                "lost for good, even if they were acknowledged.\n",
                group);
    else
        ctl_say(c, "A replica will replace %s, the primary of %s.\n", old.at.text, group);
    if (forced && !ctl_confirm(c)) return 1;
    if (forced ? !ctl_is_ok(&c->link, ctl_command(&c->link, "SENTINEL", "FAILOVER", group, "FORCE", NULL))
               : !request_handover(c, group, &old))
        return ctl_fail(group, c->link.why);
    now = old;
    CTL_WAIT(w, &c->link, CTL_WAIT_MS) {
        if (!fetch_primary(c, group, &now)) return ctl_fail(group, c->link.why);
        if (now.epoch != old.epoch) break;
    }
    if (now.epoch == old.epoch)
        return ctl_fail(group, "it has no new primary yet; 'torc-ctl status' shows what is missing");
    if (!forced && strcmp(now.at.text, old.at.text) == 0)
        return ctl_fail(group, "no replica caught up in time, so the primary stays");
    char sentence[sizeof(now.at.text) + 32];
    snprintf(sentence, sizeof(sentence), "%s is the primary now.", now.at.text);
    return ctl_done(c, sentence);
}
