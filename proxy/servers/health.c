/* A check passes on any reply to its PING. It also passes if any bytes have arrived since it was sent,
 * because on a healthy server a PING can wait behind a long queue of replies. A replica must also be able
 * to serve reads, so errors such as LOADING and MASTERDOWN fail its check.
 *
 * PONG does not prove that a server serves data: a sentinel, a cluster server without slots, and a server
 * that denies the proxy's user all keys send it too. So for /readyz, primaries also get a test read. */
#include "proxy/servers/health.h"
#include "common/protocol/own_requests.h"
#include "common/resp/resp_reply.h"
#include "common/slots/slots.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/positions.h"
#include "proxy/servers/replica_lag.h"
#include <stdio.h>

#define EJECTED_INTERVAL_US 500000
#define UNAVAILABLE_US      2000000
#define TEST_READ_US        5000000 /* after one that passed; they are rare because each counts as a miss */

static void failed(struct upstream *u, const char *why) {
    const struct proxy_options *conf = u->thread->conf;
    u->checks_passed = 0;
    u->sent_pong = u->test_read.has_passed = false;
    u->latency_us = 0;
    if (u->in_pool) {
        u->checks_failed++;
        if (why != u->down_why) snprintf(u->down_why, sizeof(u->down_why), "%.60s", why);
        return;
    }
    if (u->ejected || ++u->checks_failed < (unsigned)conf->health_failures) return;
    u->ejected = true;
    u->ejections++;
    if (why != u->down_why) snprintf(u->down_why, sizeof(u->down_why), "%.60s", why);
    log_warning(u->thread->log, "%s '%s' at %s is left out: %s", u->primary ? "A replica of shard" : "Shard",
                u->shard, u->at, why);
}

static void passed(struct upstream *u) {
    u->checks_failed = 0;
    if (u->in_pool) {
        u->checks_passed++;
        return;
    }
    /* No other server can serve a primary's keys, so one passed check readmits it. */
    unsigned needed = u->primary ? (unsigned)u->thread->conf->health_successes : 1;
    if (!u->ejected || ++u->checks_passed < needed) return;
    u->ejected = false;
    u->checks_passed = 0;
    log_notice(u->thread->log, "%s '%s' at %s is taken in again", u->primary ? "A replica of shard" : "Shard",
               u->shard, u->at);
}

/* Errors made by the proxy report a connection failure and do not count. From a replica, MISCONF is the
 * only error that counts as an answer. */
static bool is_answer(const struct upstream *u, const struct request *r) {
    if (r->reply.len < 4) return false;
    if (r->reply.ptr[0] != '-') return true;
    bool ours = r->flags & REQUEST_FAILED;
    return !ours && (u->primary == NULL || request_has_error(r, ERROR_MISCONF));
}

static void checked(struct request *r) {
    struct upstream *u = r->owner;
    int64_t took_us = io_now_us(u->thread->io) - r->sent_us;
    char why[64];
    u->checking = false;
    u->sent_pong = r->reply.len && r->reply.ptr[0] == '+';
    u->serves_nothing = request_has_error(r, ERROR_LOADING) || request_has_error(r, ERROR_MASTERDOWN) ||
                        request_has_error(r, ERROR_BUSY);
    if (is_answer(u, r)) {
        /* A moving average over about eight checks. 0 is reserved for "unknown". */
        u->latency_us = u->latency_us ? (u->latency_us * 7 + (uint64_t)took_us) / 8 : (uint64_t)took_us;
        if (u->latency_us == 0) u->latency_us = 1;
        passed(u);
        return;
    }
    if (r->flags & REQUEST_FAILED) {
        failed(u, u->down_why[0] ? u->down_why : "it does not answer");
        return;
    }
    snprintf(why, sizeof(why), "%.*s",
             r->reply.len > 3 ? (int)(r->reply.len - 3 < 60 ? r->reply.len - 3 : 60) : 0,
             r->reply.ptr ? r->reply.ptr + 1 : "");
    failed(u, why);
}

static void ping(struct upstream *u, struct backend *b, void (*done)(struct request *r)) {
    backend_ask(b, done, u, 0, &SLICE("PING"), 1);
}

/* Handles the reply to COMMAND INFO HELLO. RESP3 support must be known in advance, because the proxy
 * answers a client's HELLO 3 itself and cannot take that back. */
static void on_resp3_support(struct request *r) {
    struct upstream *u = r->owner;
    const char *at = r->reply.ptr, *end = at + r->reply.len;
    struct resp_token list, entry;
    bool unknown = r->reply.len && resp_token_next(&at, end, &list) && list.type == '*' && list.count == 1 &&
                   resp_token_next(&at, end, &entry) && entry.null;
    if (u->resp3 == RESP3_UNKNOWN) u->resp3 = unknown ? RESP3_REFUSED : RESP3_SPOKEN;
}

static void ask_for_resp3(struct upstream *u, struct backend *b) {
    backend_ask(b, on_resp3_support, u, 0, (struct slice[]){SLICE("COMMAND"), SLICE("INFO"), SLICE("HELLO")},
                3);
}

/* An ejected server is checked often, whatever the interval, so that it is readmitted quickly. */
static int64_t interval_us(const struct upstream *u) {
    int64_t us = (int64_t)u->thread->conf->health_interval_ms * 1000;
    return u->ejected && us > EJECTED_INTERVAL_US ? EJECTED_INTERVAL_US : us;
}

/* These errors come only after the server has accepted the command and the user's right to the key. */
static void on_test_read(struct request *r) {
    struct upstream *u = r->owner;
    u->test_read.is_sent = false;
    u->test_read.has_passed =
        r->reply.len && (r->reply.ptr[0] != '-' || request_has_error(r, ERROR_WRONGTYPE) ||
                         request_has_error(r, ERROR_MOVED) || request_has_error(r, ERROR_ASK));
    u->test_read.refusal[0] = '\0';
    if (!u->test_read.has_passed && r->reply.len > 3)
        snprintf(u->test_read.refusal, sizeof(u->test_read.refusal),
                 "No primary serves data. Shard '%.30s' answers GET " TEST_KEY_PREFIX "* with: %.*s",
                 u->shard, (int)(r->reply.len - 3 < 100 ? r->reply.len - 3 : 100), r->reply.ptr + 1);
}

/* The first thread answers /readyz. The key is in the shard's first slot, and need not exist. */
static void test_read(const struct servers *s, unsigned shard, int64_t now_us) {
    struct upstream *u = s->of[shard];
    if (s->thread->index || s->thread->conf->monitoring.port == 0) return;
    if (!u->sent_pong || u->test_read.is_sent) return;
    if (now_us - u->test_read.at_us < (u->test_read.has_passed ? TEST_READ_US : interval_us(u))) return;
    u->test_read.at_us = now_us;
    unsigned slot = 0;
    while (!s->map->is_pool && slot < SLOTS_COUNT && s->map->owner[slot] != shard)
        slot++;
    struct backend *b = slot < SLOTS_COUNT ? backend_shared_anyway(u, 0, 2) : NULL;
    if (b == NULL) return;
    char tag[SLOTS_TAG_CHARS + 1], key[sizeof(TEST_KEY_PREFIX) + sizeof(tag) + 2];
    snprintf(key, sizeof(key), TEST_KEY_PREFIX "{%s}", slots_tag_for(slot, tag));
    u->test_read.is_sent = true;
    backend_ask(b, on_test_read, u, 0, (struct slice[]){SLICE("GET"), slice_of(key)}, 2);
}

static void check(struct upstream *u, int64_t now_us, int64_t stalled_us) {
    const struct proxy_options *conf = u->thread->conf;
    if (u->checking) { /* the previous check is still unanswered */
        u->check_us += stalled_us;
        int64_t way_us = UPSTREAM_FIRST_REPLY_TRIPS * u->round_trip_us;
        if (now_us - u->check_us < (int64_t)conf->health_timeout_ms * 1000 + way_us) return;
        if (u->replies_bytes != u->check_bytes)
            passed(u);
        else
            failed(u, "it does not answer");
        u->check_us = now_us;
        u->check_bytes = u->replies_bytes;
        return;
    }
    if (now_us - u->check_us < interval_us(u) || u->at[0] == '@') return;
    u->check_us = now_us;
    u->check_bytes = u->replies_bytes;
    /* A connection that only receives would never notice a server that has vanished. */
    if (u->push_conn && u->push_conn->first == NULL) ping(u, u->push_conn, request_ignore);
    struct backend *b = backend_shared_anyway(u, 0, 2);
    if (b == NULL) {
        failed(u, u->down_why);
        return;
    }
    u->checking = true;
    ping(u, b, checked);
    if (u->resp3 == RESP3_UNKNOWN) ask_for_resp3(u, b);
}

static bool is_usable(const struct servers *s, uint16_t shard) {
    const struct upstream *u = shard < s->count ? s->of[shard] : NULL;
    return u == NULL || (!u->ejected && !u->serves_nothing);
}

/* A map from a file names servers that may not have started yet. */
static bool has_answered(const struct servers *s, uint16_t shard) {
    const struct upstream *u = shard < s->count ? s->of[shard] : NULL;
    return s->thread->conf->health_interval_ms == 0 || (u && u->latency_us);
}

unsigned health_slots_served(const struct servers *s) {
    unsigned count = 0;
    for (unsigned first = 0, end = 0; first < SLOTS_COUNT; first = end) {
        uint16_t shard = s->map->owner[first];
        while (end < SLOTS_COUNT && s->map->owner[end] == shard)
            end++;
        if (shard != TOPOLOGY_NONE && is_usable(s, shard) && has_answered(s, shard)) count += end - first;
    }
    return count;
}

static bool serves_any_slot(const struct servers *s) {
    for (unsigned slot = 0; slot < SLOTS_COUNT; slot++)
        if (s->map->owner[slot] != TOPOLOGY_NONE && is_usable(s, s->map->owner[slot])) return true;
    return false;
}

/* One primary is enough: otherwise a failed shard would take every proxy out of service. For the same
 * reason maxclients does not count: the clients of a full proxy would fill the others. */
const char *health_why_not_ready(const struct servers *s) {
    if (s->thread->conf->health_interval_ms == 0)
        return "No server is checked, because health-check-interval is 0.";
    if (topology_shards(s->map) == 0) return "The sentinels have not named any shard yet.";
    const char *reason = "No primary that serves keys has answered its last health check and a test read.";
    TOPOLOGY_FOR(i, s->map) {
        const struct upstream *u = i < s->count ? s->of[i] : NULL;
        if (!u || !u->sent_pong || u->ejected || !(s->map->is_pool || topology_slots_of(s->map, i))) continue;
        if (u->test_read.has_passed) return NULL;
        if (u->test_read.refusal[0]) reason = u->test_read.refusal;
    }
    return reason;
}

bool health_serves_all_keys(const struct servers *s) {
    const struct proxy_options *conf = s->thread->conf;
    if (health_why_not_ready(s)) return false;
    if (s->map->is_pool && (conf->pool_auto_eject || conf->pool_copies > 1)) return true;
    TOPOLOGY_FOR(i, s->map) {
        const struct upstream *u = i < s->count ? s->of[i] : NULL;
        bool has_keys = s->map->is_pool || topology_slots_of(s->map, i);
        if (has_keys && !(u && u->sent_pong && !u->ejected && u->test_read.has_passed)) return false;
    }
    return true;
}

static void update_availability(struct servers *s, int64_t now_us) {
    if (s->thread->conf->sentinels == NULL || s->map->is_pool || serves_any_slot(s))
        s->unserved_since_us = 0;
    else if (s->unserved_since_us == 0)
        s->unserved_since_us = now_us;
    s->unavailable = s->unserved_since_us && now_us - s->unserved_since_us > UNAVAILABLE_US;
}

static void poll_position(struct upstream *u, int64_t now_us) {
    if (!positions_are_told(u) || !replica_lag_poll_is_due(u, now_us)) return;
    struct backend *b = backend_shared(u, 0, 2);
    if (b) positions_ask(b, true);
}

static void measure_lag(struct servers *s, int64_t now_us) {
    TOPOLOGY_FOR(shard, s->map) {
        if (s->map->shards[shard].replica_count == 0) continue;
        struct upstream *u = servers_upstream(s, shard);
        poll_position(u, now_us);
        for (unsigned i = 0; i < u->replica_count; i++)
            poll_position(u->replicas[i], now_us);
    }
}

void health_check(struct servers *s, int64_t now_us, int64_t stalled_us) {
    if (s->thread->conf->read_max_lag_ms) measure_lag(s, now_us);
    update_availability(s, now_us);
    if (s->thread->conf->health_interval_ms == 0) return;
    /* PING, INFO and the readiness probe need the health of shards that no client has used. */
    if (s->thread->conf->sentinels || (s->thread->index == 0 && s->thread->conf->monitoring.port)) {
        TOPOLOGY_FOR(i, s->map)
        servers_upstream(s, i);
    }
    for (unsigned i = 0; i < s->count; i++) {
        struct upstream *u = s->of[i];
        if (u == NULL) continue;
        check(u, now_us, stalled_us);
        test_read(s, i, now_us);
        for (unsigned k = 0; k < u->replica_count; k++)
            check(u->replicas[k], now_us, stalled_us);
    }
}
