/* What a client is told: a push in RESP3; in RESP2 a message to a connection that is subscribed to
 * __redis__:invalidate, which the client named by REDIRECT. */
#include "server/tracking/tracking_int.h"

/* Its owner can only be told where it understands pushes. */
static void tell_broken(struct tracker *t) {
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
        tell_broken(to);
        return;
    }
    if (s->flags & SESSION_CLOSE_AFTER_REPLY) return;
    if (s->reply.proto == 2 && !(to->mode.redirect && s->flags & SESSION_SUBSCRIBED)) return;
    tracking_write_head(&s->reply);
    tracking_write_keys(&s->reply, keys, count);
    session_output_pending(s);
}
