/* See handover.h. */
#include "ctl/commands/handover.h"
#include <stdio.h>

/* A sentinel of an older release has no gate, and replies with an error. */
bool handover_ends_operation(struct ctl *c, const char *group) {
    struct slice reply = ctl_reply_bytes(ctl_command(&c->link, "SENTINEL", "HANDOVER-CONFLICT", group, NULL));
    struct resp_token clause = resp_first_token(reply);
    if (clause.type != '$' || clause.text.len == 0) return false;
    snprintf(c->link.why, sizeof(c->link.why), "%.*s", (int)clause.text.len, clause.text.ptr);
    return true;
}
