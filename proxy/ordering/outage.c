/* See outage.h. */
#include "proxy/ordering/outage.h"
#include "proxy/ordering/detour.h"
#include "proxy/ordering/old_receipts.h"
#include "proxy/ordering/wait_for_keys.h"
#include <sys/param.h>

void outage_note(struct client *c) {
    if (c == NULL) return;
    client_hold_up(c);
    if (c->outage.since_us == 0) c->outage.since_us = c->outage.noted_us;
}

void outage_note_if_down(struct client *c, const struct upstream *u) {
    if (upstream_has_failed(u)) outage_note(c);
}

void outage_name_shard(struct request *r, const struct upstream *u) {
    struct request *whole = r->whole ? r->whole : r;
    whole->state = u ? REQUEST_AWAITS_SHARD : REQUEST_AWAITS_OWNER;
    if (u) whole->awaited_shard = u->number;
}

void outage_begin_wait(struct request *r, const struct upstream *u) {
    outage_note_if_down(request_whole(r)->client, u);
    outage_name_shard(r, u);
}

bool outage_drops(const struct request *whole) {
    struct client *c = whole->client;
    if (c == NULL || c->outage.since_us == 0 || !client_has_left(c)) return false;
    client_close(c, true);
    return true;
}

bool outage_has_extended(const struct request *r) {
    const struct request *whole = request_whole(r);
    return whole->client && whole->client->outage.extended_serial == whole->serial;
}

/* --- the rule --- */

static bool gives_way(struct client *c, struct slice text, const struct upstream *u) {
    return upstream_is_lost(u) && !wait_for_keys_insists(c, text, u) && wait_for_keys_has_bystander(c);
}

/* A client's unread commands have waited behind its earlier requests, so their wait counts from when the
 * client first met the outage. */
static int64_t start_of_wait_us(const struct request *whole, const struct upstream *u, int64_t since_us) {
    const struct client *c = whole->client;
    if (upstream_is_unavailable(u) && c && c->outage.since_us && u->down_since_us)
        since_us = MIN(since_us, MAX(c->outage.since_us, u->down_since_us));
    return upstream_wait_start_us(u, since_us);
}

static enum outage_verdict extend(struct request *whole) {
    if (!(whole->flags & REQUEST_RUNS_ALONE)) detour_begin(whole);
    if (whole->client->first != whole) return OUTAGE_DEFERS;
    whole->client->outage.extended_serial = whole->serial;
    return OUTAGE_EXTENDS;
}

/* The shard for which the holder of an idle lock probably waits. A lost shard is chosen only if all others
 * are available or lost too. */
static const struct upstream *suspect(struct servers *s) {
    TOPOLOGY_FOR(shard, s->map) {
        const struct upstream *u = servers_upstream(s, shard);
        if (upstream_is_unavailable(u) && !upstream_is_lost(u)) return u;
    }
    return servers_unavailable(s);
}

/* A shard that has just returned may still refuse requests, for example until it has a lease again. */
static bool was_just_down(const struct thread *t, const struct upstream *u) {
    return u && u->last_down_us && !retry_is_over(t, u->last_down_us);
}

static bool may_have_run(const struct backend *b, const struct request *r) {
    if (b->state == BACKEND_CLOSING) return r->name || backend_has_sent(b, r);
    return request_has_error(r, ERROR_UNCONFIRMED);
}

/* Whether an inquiry can find out if `r` has run. */
static bool can_inquire(const struct backend *b, const struct request *r) {
    if (r->flags & REQUEST_PASSING) return false;
    return backend_has_sent(b, r) ? b->understands[VERB_SENDER] || old_receipts_cover(b, r) : r->name != NULL;
}

/* An inquiry goes on after its client has left, because it fences the request, which could otherwise run
 * after the client's own retry. It may also bring an element that has to be put back.
 *
 * A request of the proxy itself cannot be extended, and as a probe it would hold up those of clients. A pop
 * on several shards (client.waiter) has its own timeout, and is repeated anyway. */
static enum outage_verdict judge_wait(struct thread *t, const struct outage_case *k) {
    struct request *whole = k->whole;
    struct client *c = whole->client;
    const struct upstream *u = k->shard;
    bool is_in_doubt = k->cause == OUTAGE_IN_DOUBT, is_down = upstream_is_unavailable(u);
    if (k->needs_others) *k->since_us = servers_wait_start_us(t->members[CREW_SERVERS], *k->since_us);
    if (k->cause != OUTAGE_REDIRECTED && !k->blocks) {
        outage_begin_wait(whole, u);
        if (!is_down) request_set_state(whole, REQUEST_AWAITS_REPLY);
    }
    if (k->cause == OUTAGE_REDIRECTED || outage_drops(whole)) {
        bool goes_on = k->cause == OUTAGE_REDIRECTED || is_in_doubt;
        return goes_on && !retry_is_over(t, upstream_wait_start_us(u, *k->since_us)) ? OUTAGE_RESENDS
                                                                                     : OUTAGE_FAILS;
    }
    if (k->blocks && t->conf->set_timeout_ms == 0) {
        if (c) *k->since_us = io_now_us(t->io);
        return c || (is_in_doubt && io_now_us(t->io) - *k->since_us < RECEIPT_LIFETIME_US) ? OUTAGE_RESENDS
                                                                                           : OUTAGE_FAILS;
    }
    bool is_over = retry_is_over(t, start_of_wait_us(whole, u, *k->since_us));
    if (c == NULL && upstream_is_lost(u)) return OUTAGE_FAILS;
    if (c == NULL || c->waiter || k->blocks) return is_over ? OUTAGE_FAILS : OUTAGE_RESENDS;
    if (gives_way(c, k->text, u)) return OUTAGE_FAILS;
    bool lasts = is_down || was_just_down(t, u) || (k->needs_others && k->cause != OUTAGE_UNAVAILABLE);
    if (whole->is_awaited ? lasts : is_over && wait_for_keys_in(c, k->text)) {
        whole->is_awaited = c->first == whole;
        *k->since_us = io_now_us(t->io);
        return extend(whole);
    }
    if (is_over) return OUTAGE_FAILS;
    return upstream_is_lost(u) || outage_has_extended(whole) ? extend(whole) : OUTAGE_RESENDS;
}

enum outage_verdict outage_judge(struct thread *t, const struct outage_case *k) {
    if (t->closing) return OUTAGE_FAILS;
    if (k->attempt) {
        if (k->is_repeatable || !may_have_run(k->backend, k->attempt)) return OUTAGE_RESENDS;
        return can_inquire(k->backend, k->attempt) ? OUTAGE_INQUIRES : OUTAGE_FAILS;
    }
    enum outage_verdict verdict = judge_wait(t, k);
    return k->cause == OUTAGE_IN_DOUBT && verdict != OUTAGE_FAILS ? OUTAGE_INQUIRES : verdict;
}

void outage_excuse_hold(const struct thread *t, const struct request *attempt, int64_t *since_us) {
    if (*since_us && t->conf->set_timeout_ms == 0)
        *since_us += io_now_us(t->io) - MAX(attempt->sent_us, *since_us);
}

void outage_retry(struct thread *t, struct retry *retry, unsigned tries, const struct upstream *u,
                  void (*run)(struct thread *t, struct retry *retry)) {
    if (tries == 0 && upstream_is_lost(u))
        retry_in(t, retry, 1, run);
    else
        retry_after(t, retry, tries, run);
}

/* --- requests that their owner repeats --- */

static void end_pause(struct thread *t, struct retry *retry) {
    struct outage_wait *wait = LIST_OWNER(retry, struct outage_wait, retry);
    request_set_state(wait->whole, REQUEST_AWAITS_REPLY);
    wait->repeat(t, wait);
}

void outage_pause(struct thread *t, struct outage_wait *wait) {
    retry_after(t, &wait->retry, 0, end_pause);
}

bool outage_repeats(struct thread *t, struct outage_wait *wait, struct slice text, const struct upstream *u) {
    struct outage_case k = {.whole = wait->whole, .text = text, .shard = u, .since_us = &wait->since_us};
    if (outage_judge(t, &k) == OUTAGE_FAILS) return false;
    outage_begin_wait(wait->whole, u);
    retry_after(t, &wait->retry, wait->tries++, end_pause);
    return true;
}

bool outage_repeats_for_all(struct thread *t, struct outage_wait *wait) {
    struct servers *s = t->members[CREW_SERVERS];
    wait->since_us = servers_wait_start_us(s, wait->since_us);
    return outage_repeats(t, wait, SLICE(""), servers_unavailable(s));
}

/* --- locks of transactions across shards --- */

bool outage_may_hold_locks(struct servers *s) {
    bool may = s->thread->conf->set_timeout_ms == 0;
    TOPOLOGY_FOR(shard, s->map) may |= was_just_down(s->thread, servers_upstream(s, shard));
    return may;
}

/* A server reports a lock only when that has been idle for a while. If a shard is down, that time counts. */
bool outage_waits_for_lock(struct request *attempt, struct slice text) {
    struct request *whole = attempt->whole ? attempt->whole : attempt;
    struct client *c = whole->client;
    if (c == NULL || !outage_may_hold_locks(c->servers)) return false;
    const struct upstream *u = suspect(c->servers);
    outage_note(c);
    if (u && u->down_since_us)
        c->outage.since_us = MIN(c->outage.since_us, MAX(attempt->sent_us, u->down_since_us));
    int64_t since_us = c->outage.since_us;
    struct outage_case k = {.whole = whole, text, u, &since_us, OUTAGE_LOCKED, .needs_others = true};
    if (outage_judge(c->thread, &k) == OUTAGE_FAILS) return false;
    request_set_state(whole, REQUEST_AWAITS_LOCK);
    detour_begin(whole);
    return true;
}

void outage_await_lock(struct request *whole, struct retry *retry,
                       void (*run)(struct thread *t, struct retry *retry)) {
    if (whole->client->first == whole)
        retry_after(whole->client->thread, retry, UINT8_MAX, run);
    else
        detour_wait(whole, retry, run);
}
