/* Writes are always redirected, and reads unless the client has sent READONLY. In cluster mode, MOVED does
 * the same for all clients. */
#include "server/repl/replica/redirect.h"
#include <stdio.h>

static bool has_primary(void *owner) {
    const struct redirect *r = owner;
    return r->uplink && r->uplink->state != UPLINK_NONE && r->uplink->host;
}

const char *redirect_check(void *redirect, const struct call *call) {
    struct redirect *r = redirect;
    uint64_t flags = call->session->flags;
    if (likely(!(flags & SESSION_REDIRECTS)) || !has_primary(r)) return NULL;
    uint64_t for_primary = flags & SESSION_READONLY ? COMMAND_WRITE : COMMAND_WRITE | COMMAND_READONLY;
    if (!(call->command_flags & for_primary)) return NULL;
    snprintf(r->error, sizeof(r->error), "REDIRECT %s:%d", r->uplink->host, r->uplink->port);
    return r->error;
}

static struct exec_verdict admit(void *owner, struct call *call) {
    return exec_refusal(redirect_check(owner, call));
}

void redirect_start(struct redirect *r, struct exec *x, const struct keyspace *ks,
                    const struct uplink *uplink) {
    if (ks->conf.slotted) return;
    r->uplink = uplink;
    exec_add_hook(x, &(struct exec_hook){HOOK_REDIRECT, r, .admit = admit, .sessions = SESSION_REDIRECTS,
                                         .verbatim = true});
}
