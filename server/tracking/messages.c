/* Sends invalidation messages. In RESP3 they are pushes. In RESP2 they are pub/sub messages to the connection
 * that the client named with REDIRECT, which is subscribed to __redis__:invalidate. */
#include "server/tracking/tracking_int.h"

/* The redirect target has disconnected. The tracking client can be notified only in RESP3. */
static void report_broken_redirect(struct tracker *t) {
    struct session *s = t->session;
    t->mode.broken = true;
    if (s->reply.proto == 2) return;
    tracking_write_broken(&s->reply, t->mode.redirect);
    session_output_pending(s);
}

void tracking_send(const struct tracking *t, struct tracker *to, const struct slice *keys, size_t count) {
    struct session *s = to->session;
    if (to->mode.redirect) s = t->parts.session_by_id(t->parts.net, to->mode.redirect);
    if (s == NULL) {
        report_broken_redirect(to);
        return;
    }
    if (s->flags & SESSION_CLOSE_AFTER_REPLY) return;
    if (s->reply.proto == 2 && !(to->mode.redirect && s->flags & SESSION_SUBSCRIBED)) return;
    tracking_write_head(&s->reply);
    tracking_write_keys(&s->reply, keys, count);
    session_output_pending(s);
}
