/* See outage.h. */
#include "proxy/ordering/outage.h"
#include "proxy/ordering/detour.h"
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

/* A request of the proxy itself cannot be extended, and as a probe it would hold up those of clients. A pop
 * on several shards (client.waiter) has its own timeout, and is repeated anyway. */
enum outage_verdict outage_judge(struct thread *t, struct request *whole, struct slice text,
                                 const struct upstream *u, int64_t *since_us) {
    struct client *c = whole->client;
    bool is_down = upstream_is_unavailable(u);
    outage_begin_wait(whole, u);
    if (!is_down) request_set_state(whole, REQUEST_AWAITS_REPLY);
    if (t->closing || outage_drops(whole)) return OUTAGE_FAILS;
    bool is_over = retry_is_over(t, start_of_wait_us(whole, u, *since_us));
    if (c == NULL && upstream_is_lost(u)) return OUTAGE_FAILS;
    if (c == NULL || c->waiter) return is_over ? OUTAGE_FAILS : OUTAGE_WAITS;
    if (gives_way(c, text, u)) return OUTAGE_FAILS;
    if (whole->is_awaited ? is_down : is_over && wait_for_keys_in(c, text)) {
        whole->is_awaited = c->first == whole;
        *since_us = io_now_us(t->io);
        return extend(whole);
    }
    if (is_over) return OUTAGE_FAILS;
    return upstream_is_lost(u) || outage_has_extended(whole) ? extend(whole) : OUTAGE_WAITS;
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
    if (outage_judge(t, wait->whole, text, u, &wait->since_us) == OUTAGE_FAILS) return false;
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
    TOPOLOGY_FOR(shard, s->map) {
        int64_t down_us = servers_upstream(s, shard)->last_down_us;
        may |= down_us && !retry_is_over(s->thread, down_us);
    }
    return may;
}

bool outage_waits_for_lock(struct request *whole, struct slice text) {
    struct client *c = whole->client;
    if (c == NULL || c->thread->closing || !outage_may_hold_locks(c->servers)) return false;
    outage_note(c);
    bool is_over = retry_is_over(c->thread, servers_wait_start_us(c->servers, c->outage.since_us));
    if (is_over && !wait_for_keys_in(c, text)) return false;
    request_set_state(whole, REQUEST_AWAITS_LOCK);
    detour_begin(whole);
    return true;
}
