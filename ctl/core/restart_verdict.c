/* The installed program decides whether the data survives a change. Silence is no proof, because release
 * 0.3.0 does not look at the data. */
#include "ctl/core/restart_verdict.h"
#include "common/service/restart_check.h"
#include <stdio.h>

bool restart_verdict_changes(struct restart_verdict *v, const char *option) {
    return restart_check_lists(buf_cstr(&v->changes), option);
}

static void require_verified(struct restart_verdict *v, const char *verified) {
    for (const char *const *option = restart_check_data_options; *option && v->objection.len == 0; option++)
        if (restart_verdict_changes(v, *option) && !restart_check_lists(verified, *option))
            buf_printf(
                &v->objection,
                "would start with another '%s', and cannot prove that it would load its data. Take that "
                "change back; 'Options that concern the data' in docs/operations/changing.md says when "
                "it is possible",
                *option);
}

const struct buf *restart_verdict_ask(struct restart_verdict *v, struct ctl_link *link, bool is_server) {
    const struct buf *reply = ctl_command(link, "SHUTDOWN", "RESTART", "CHECK", NULL);
    struct buf text = {0};
    restart_verdict_deinit(v);
    if (!ctl_is_ok(link, reply)) return reply;
    struct slice fields = buf_slice(reply);
    snprintf(v->running, sizeof(v->running), "%s", ctl_field(fields, "running", &text));
    snprintf(v->installed, sizeof(v->installed), "%s", ctl_field(fields, "installed", &text));
    v->is_replaced = strcmp(ctl_field(fields, "replaced", &text), "yes") == 0;
    ctl_field(fields, "unsaved", &v->unsaved);
    ctl_field(fields, "changes", &v->changes);
    ctl_field(fields, "risks", &v->risks);
    v->tells_labels = ctl_reply_contains(reply, "\r\nnext-label\r\n");
    ctl_field(fields, "label", &v->label);
    ctl_field(fields, "next-label", &v->next_label);
    ctl_field(fields, "renames", &v->renames);
    if (is_server) require_verified(v, ctl_field(fields, "verified", &text));
    if (v->objection.len == 0 && ctl_field(fields, "problem", &text)[0])
        buf_printf(&v->objection, "would not start again. Mend this: %s", buf_cstr(&text));
    buf_deinit(&text);
    return reply;
}

void restart_verdict_deinit(struct restart_verdict *v) {
    buf_deinit(&v->objection);
    buf_deinit(&v->unsaved);
    buf_deinit(&v->changes);
    buf_deinit(&v->risks);
    buf_deinit(&v->label);
    buf_deinit(&v->next_label);
    buf_deinit(&v->renames);
    *v = (struct restart_verdict){0};
}
