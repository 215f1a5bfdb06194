/* The standby site cannot know what the main site wrote after their last contact. So the bound of the loss is
 * a time, which the primary has sent along its stream. It holds for the copy that a failover chooses, the one
 * with the highest epoch and offset, and stays true if that copy receives more before the takeover. */
#include "ctl/commands/standby_data.h"
#include "common/base/json.h"
#include "common/failover/stream_epoch.h"
#include "common/health/findings.h"
#include "common/metrics/info_text.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/member_links.h"
#include <inttypes.h>
#include <stdio.h>
#include <time.h>

bool standby_copy_read(struct standby_copy *copy, struct ctl_link *l, const struct record_member *m) {
    *copy = (struct standby_copy){0};
    copy->address = ADDRESS_OF(m);
    if (!ctl_link_reach(l, copy->address.text, CTL_GIVE_UP_MS)) return false;
    const struct buf *reply = ctl_command(l, "INFO", "replication", NULL);
    if (!ctl_is_ok(l, reply)) return false;
    struct slice info = buf_slice(reply);
    copy->epoch = stream_epoch_of(info_text_field(info, "master_replid"));
    copy->offset = (uint64_t)info_text_int(info, "master_repl_offset");
    copy->complete_until_ms = info_text_int(info, "master_complete_until_ms");
    copy->missing_bytes = info_text_int(info, "master_lag_bytes");
    copy->is_linked = info_text_is(info, "master_link_status", "up");
    copy->is_promotable = !info_text_is(info, "slave_priority", "0");
    return true;
}

/* --- before --- */

static bool is_ahead(const struct standby_copy *a, const struct standby_copy *b) {
    if (a->epoch != b->epoch) return a->epoch > b->epoch;
    return a->offset != b->offset ? a->offset > b->offset : a->complete_until_ms > b->complete_until_ms;
}

/* Its address is empty if there is none. */
static struct standby_copy find_best_copy(struct ctl *c, const struct record_group *g, const char *site) {
    struct standby_copy best = {0}, copy;
    for (const struct record_member *m = g->members; m < g->members + g->member_count; m++) {
        struct ctl_link link;
        if (strcmp(m->site, site) != 0) continue;
        ctl_server_link_init(c, &link);
        if (!standby_copy_read(&copy, &link, m))
            ctl_say(c, "  %s: %s cannot be asked: %s\n", g->name, copy.address.text, link.why);
        else if (copy.is_promotable && (best.address.text[0] == 0 || is_ahead(&copy, &best)))
            best = copy;
        ctl_link_deinit(&link);
    }
    return best;
}

static void say_time(const struct ctl *c, int64_t unix_ms) {
    time_t seconds = unix_ms / 1000;
    struct tm parts;
    char text[32] = "";
    if (gmtime_r(&seconds, &parts)) strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%S", &parts);
    ctl_say(c, "%s.%03d UTC", text, (int)(unix_ms % 1000));
}

static void announce_group(const struct ctl *c, const char *group, const struct standby_copy *copy) {
    struct json j = {0};
    ctl_say(c, "  %s: ", group);
    if (copy->address.text[0] == 0) {
        ctl_say(c, "ALL its data, for all that is known. No replica that could be asked may be promoted.\n");
    } else if (copy->epoch == 0) {
        ctl_say(c, "ALL its data. %s has not synced since it started empty.\n", copy->address.text);
    } else if (copy->complete_until_ms == 0) {
        ctl_say(c,
                "an UNKNOWN span of writes. %s has not caught up with the other site since it started. Its "
                "data ends at offset %" PRIu64 " of epoch %" PRIu64 ".\n",
                copy->address.text, copy->offset, copy->epoch);
    } else {
        ctl_say(c, "the writes since ");
        say_time(c, copy->complete_until_ms);
        ctl_say(c, ". %s has all earlier ones", copy->address.text);
        if (copy->missing_bytes) ctl_say(c, ", and lacks at least %" PRId64 " bytes", copy->missing_bytes);
        ctl_say(c, ".\n");
    }
    if (!c->json) return;
    json_open(&j, NULL, '{');
    json_string(&j, "event", "possible_loss");
    json_string(&j, "group", group);
    json_string(&j, "replica", copy->address.text);
    json_int(&j, "complete_until_ms", copy->complete_until_ms);
    json_int(&j, "epoch", (int64_t)copy->epoch);
    json_int(&j, "offset", (int64_t)copy->offset);
    json_close(&j, '}');
    json_print(&j);
}

bool standby_announce_loss(struct ctl *c, const struct record *r, const char *site) {
    bool all_have_copies = true;
    ctl_say(c, "A takeover by %s may lose, by the clock of each group's primary:\n", site);
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++) {
        struct standby_copy best = find_best_copy(c, g, site);
        announce_group(c, g->name, &best);
        all_have_copies &= best.address.text[0] != 0;
    }
    if (r->move.state != MOVE_NONE || r->pin_change.id)
        ctl_say(
            c, "Keys that have moved to another shard since those times may be missing too, however old they "
               "are. The takeover reports that.\n");
    return all_have_copies;
}

static void say_refusals(const struct ctl *c, const char *event, const struct findings *found) {
    for (unsigned i = 0; i < found->count; i++) {
        const struct finding *f = &found->all[i];
        if (f->kind != FINDING_NOT_SERVING) continue;
        ctl_say(c, "PROBLEM: %s %s\n", f->text, f->fix);
        if (c->json) ctl_print_event(event, f->text);
    }
}

void standby_announce_refusals(struct ctl *c) {
    struct findings found = {0};
    if (!findings_read(&found,
                       ctl_reply_bytes(ctl_command(&c->link, "SENTINEL", "RECOVER", "FORECAST", NULL))))
        ctl_say(c, "This sentinel cannot tell whether writes will work afterwards.\n");
    say_refusals(c, "expected_problem", &found);
    findings_deinit(&found);
}

/* --- afterwards --- */

void standby_report_refusals(struct ctl *c) {
    struct findings found = {0};
    CTL_WAIT(w, &c->link, CTL_WAIT_BRIEF_MS) {
        findings_deinit(&found);
        if (!findings_read(&found, ctl_reply_bytes(ctl_command(&c->link, "SENTINEL", "HEALTH", NULL))))
            ctl_say(c, "It is not known whether writes work; run 'torc-ctl check'.\n");
        if (findings_first(&found, FINDING_NOT_SERVING) == NULL) break;
    }
    say_refusals(c, "problem", &found);
    if (findings_first(&found, FINDING_NOT_SERVING))
        ctl_say(c, "The takeover is complete, but clients get errors until you mend each problem above.\n");
    findings_deinit(&found);
}

/* Adds the number of the primary's findings to *findings. On failure, sets m->link.why. Each other shard's
 * failover makes a new audit due, so only an audit under the final record counts. */
static bool await_audit(struct member_link *m, uint64_t record_version, int64_t *findings) {
    int64_t of_others = *findings;
    if (!m->answers) return false;
    CTL_WAIT(w, &m->link, CTL_WAIT_MS) {
        const struct buf *reply = ctl_command(&m->link, "INFO", "replication", "cluster", NULL);
        /* A server disconnects its clients when it is promoted. */
        if (reply == NULL && m->link.failed && ctl_link_reach(&m->link, m->address.text, CTL_GIVE_UP_MS))
            continue;
        if (!ctl_is_ok(&m->link, reply)) return false;
        struct slice info = buf_slice(reply);
        *findings = of_others + info_text_int(info, "transaction_findings");
        if ((uint64_t)info_text_int(info, "guard_record_version") >= record_version &&
            info_text_is(info, "role", "master") && !info_text_is(info, "transaction_audit_pending", "1"))
            return true;
        snprintf(m->link.why, sizeof(m->link.why),
                 "this primary may still find half-applied transactions. Start all shards, resolve any stuck "
                 "transaction, and then run 'torc-ctl transactions' for the full list");
    }
    return false;
}

int standby_report_partial(struct ctl *c) {
    struct member_links members;
    int64_t findings = 0;
    int code = !member_links_open_main_site(&members, c);
    for (struct member_link *m = members.all; m && m < members.all + members.count; m++)
        if (m->is_primary && !await_audit(m, members.record_version, &findings))
            code = ctl_fail(m->address.text, m->link.why);
    member_links_close(&members);
    if (findings) {
        code |= ctl_transactions(c, 0, NULL);
        ctl_say(c, "Repair these keys, and then run 'torc-ctl transactions forget'. Until then 'torc-ctl "
                   "transactions' repeats the list.\n");
    } else if (code == 0) {
        ctl_say(c, "No transaction across shards and no slot move is half applied.\n");
    }
    return code;
}
