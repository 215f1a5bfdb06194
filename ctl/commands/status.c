/* `torc-ctl status`, `check` and `export`: they print a view of the deployment and change nothing. */
#include "common/backup/moments.h"
#include "common/health/redundancy.h"
#include "common/metrics/info_text.h"
#include "ctl/attach/local_proxy.h"
#include "ctl/commands/commands.h"
#include "ctl/commands/server_status.h"
#include "ctl/core/view.h"
#include "ctl/deployment/file.h"
#include "ctl/deployment/placement.h"
#include "ctl/deployment/proxies.h"
#include "ctl/deployment/proxy_steps.h"
#include <stdio.h>

#define LOCAL_SERVER "127.0.0.1:6379"
#define SERVER_MS    1000

enum fails_on { NO_PROBLEM, ACUTE_PROBLEM, ANY_PROBLEM };

static void compare_count(const char *group, const char *noun, unsigned present, unsigned wanted,
                          struct findings *out) {
    if (present >= wanted) return;
    findings_add(out, FINDING_PROBLEM, group, "%s has %u %s%s, but the deployment file asks for %u.",
                 group ? group : "The deployment", present, noun, present == 1 ? "" : "s", wanted);
    findings_fix(
        out, "If this is the current file, run 'torc-ctl up' on each machine, and then 'torc-ctl apply'.");
}

static void compare_with_file(const struct deployment *d, const struct record *r, struct findings *out) {
    redundancy_accept((struct redundancy){d->replicas, d->sentinels}, r, out);
    compare_count(NULL, "shard", r->group_count, d->shards, out);
    compare_count(NULL, "sentinel", r->sentinel_count, d->sentinels, out);
    for (const struct record_group *g = r->groups; g < r->groups + r->group_count; g++)
        compare_count(g->name, "replica", g->member_count - 1, d->replicas, out);
}

/* One server stands for all, because the sentinels report a server whose option differs. */
static void compare_history(const struct ctl *c, struct view *v) {
    const char *wanted = deployment_option(c->deployment, PROCESS_SERVER, "history");
    const struct record_group *g = v->record.groups;
    struct ctl_link link;
    unsigned i = 0;
    while (i < g->member_count && view_members(v, g)[i].down)
        i++;
    if (span_seconds(wanted) == 0 || i == g->member_count) return;
    ctl_server_link_init(c, &link);
    const struct buf *info = ctl_link_reach(&link, ADDRESS_OF(&g->members[i]).text, SERVER_MS)
                                 ? ctl_command(&link, "INFO", "persistence", NULL)
                                 : NULL;
    int64_t kept_s = info_text_int(ctl_reply_bytes(info), "history_seconds");
    if (ctl_is_ok(&link, info) && kept_s < span_seconds(wanted)) {
        findings_add(&v->findings, FINDING_PROBLEM, NULL,
                     "The servers keep %s history, but the deployment file asks for %s.",
                     kept_s ? "a shorter" : "no", wanted);
        findings_fix(&v->findings, "If this is the current file, run 'torc-ctl apply'.");
    }
    ctl_link_deinit(&link);
}

static int show_deployment(struct ctl *c, enum fails_on fails_on) {
    struct view v;
    struct buf out = {0};
    bool ok = view_fetch(&v, &c->link) && view_check(&v, &c->link);
    if (ok && c->deployment && v.record.group_count) {
        placement_accept(c->deployment, &v);
        compare_with_file(c->deployment, &v.record, &v.findings);
        compare_history(c, &v);
        proxies_check(c, &v.record, PROXIES_ALL, &v.findings);
        view_complete_fixes(&v.findings);
    }
    if (ok && c->attachment) {
        local_proxy_check(c, &v.record, &v.findings);
        local_proxy_check_password(c, &v.record, &v.findings);
    }
    if (ok && view_list_proxies(&v, &c->link)) proxy_steps_check(c, &v);
    c->lacks_majority = false; /* the findings say so */
    if (ok && c->json)
        view_print_json(&v);
    else if (ok)
        view_print(&v, &out);
    fputs(buf_cstr(&out), stdout);
    int code = !ok || (fails_on == ANY_PROBLEM && v.findings.problem_count) ||
               (fails_on == ACUTE_PROBLEM && findings_are_acute(&v.findings));
    if (!ok) ctl_fail("the deployment cannot be shown", c->link.why);
    view_deinit(&v);
    buf_deinit(&out);
    return code;
}

static int show(struct ctl *c, enum fails_on fails_on) {
    if (c->group) {
        ctl_fail("--group", "this command shows all groups");
        return CTL_USAGE;
    }
    if (c->server) return server_status_show(c, c->server, fails_on != NO_PROBLEM);
    if (ctl_connect_sentinel(c)) return show_deployment(c, fails_on);
    if (c->has_no_address && !c->link.login_rejected && !c->link.timed_out &&
        server_status_finds_single(c, LOCAL_SERVER))
        return server_status_show(c, LOCAL_SERVER, fails_on != NO_PROBLEM);
    return ctl_no_sentinel(c);
}

int ctl_status(struct ctl *c, int count, char **words) {
    return show(c, NO_PROBLEM);
}

int ctl_check(struct ctl *c, int count, char **words) {
    bool ignores_placement = false;
    const struct ctl_option options[] = {{"--ignore-placement", .flag = &ignores_placement}, {0}};
    if (!ctl_take_options(options, &count, words) || count) return CTL_USAGE;
    return show(c, ignores_placement ? ACUTE_PROBLEM : ANY_PROBLEM);
}

int ctl_export(struct ctl *c, int count, char **words) {
    struct view v;
    bool ok = view_fetch(&v, &c->link);
    if (ok && c->json)
        ctl_print_event("record", buf_cstr(&v.text));
    else if (ok)
        fwrite(v.text.ptr, 1, v.text.len, stdout);
    view_deinit(&v);
    return ok ? 0 : ctl_fail("the record cannot be read", c->link.why);
}
