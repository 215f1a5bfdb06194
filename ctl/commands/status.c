/* `torc-ctl status`, `check` and `export`: they print a view of the deployment and change nothing. */
#include "ctl/commands/commands.h"
#include "ctl/core/view.h"
#include "ctl/deployment/proxies.h"
#include <stdio.h>

enum fails_on { NO_PROBLEM, ACUTE_PROBLEM, ANY_PROBLEM };

static int show(struct ctl *c, enum fails_on fails_on) {
    struct view v;
    struct buf out = {0};
    bool ok = view_fetch(&v, &c->link) && view_check(&v, &c->link);
    if (ok) proxies_check(c, &v.record, PROXIES_ALL, &v.findings);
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
