/* See outage.h. */
#include "proxy/ordering/outage.h"
#include "proxy/clients/celery.h"
#include "proxy/core/retry.h"
#include "proxy/ordering/recovery.h"

bool outage_affects(struct servers *s, uint32_t place) {
    const struct upstream *u = servers_owner(s, place);
    return u && (u->failures || upstream_is_down(u));
}

bool outage_has_extended(const struct request *r) {
    const struct request *whole = request_whole(r);
    return whole->client && whole->client->extended_serial == whole->serial;
}

bool outage_extends_wait(const struct request *r, struct slice text, int64_t since_us, bool is_down) {
    struct client *c = request_whole(r)->client;
    if (c == NULL || c->thread->conf->set_timeout_ms || c->thread->conf->sentinels == NULL) return false;
    if (c->waiter) return false; /* its pop has its own timeout, and is repeated anyway */
    if (outage_has_extended(r)) return is_down && !client_has_left(c);
    if (!retry_is_over(c->thread, since_us)) return false;
    celery_recognize_keys(c, text);
    if (!c->awaits_jobs || c->first != request_whole(r) || client_has_left(c) ||
        !recovery_keeps_order(c->first))
        return false;
    c->extended_serial = c->first->serial;
    return true;
}
