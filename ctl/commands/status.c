/* `torc-ctl status`, `check` and `export`: they print a view of the deployment and change nothing. */
#include "ctl/commands/commands.h"
#include "ctl/core/view.h"
#include <stdio.h>

static int show(struct ctl *c, bool fail_on_problems) {
    struct view v;
    struct buf out = {0};
    bool ok = view_fetch(&v, &c->link) && view_check(&v, &c->link);
    if (ok && c->json)
        view_print_json(&v);
    else if (ok)
        view_print(&v, &out);
    fputs(buf_cstr(&out), stdout);
    int code = !ok || (fail_on_problems && v.findings.problem_count);
    if (!ok) ctl_fail("the deployment cannot be shown", c->link.why);
    view_deinit(&v);
    buf_deinit(&out);
    return code;
}

int ctl_status(struct ctl *c, int count, char **words) {
    return show(c, false);
}

int ctl_check(struct ctl *c, int count, char **words) {
    return show(c, true);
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
