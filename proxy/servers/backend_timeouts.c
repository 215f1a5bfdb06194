/* The timeouts of connections and their requests, checked from the thread's timer.
 *
 * On a shared connection, a request that times out fails but keeps its place in the queue, so that its late
 * reply is still matched and dropped. A private connection is closed instead, and so is one that has sent no
 * request yet.
 *
 * Unless request-timeout is set, nothing times out at a primary that lives. PING on another connection tells
 * that, and whether a script keeps it busy. */
#include "proxy/core/resources.h"
#include "proxy/servers/backend_int.h"
#include <stdio.h>
#include <sys/param.h>

#define LOOKUP_US  1000000  /* after this long, a slow DNS lookup falls back to the last address */
#define DEMOTED_US 300000   /* how long a replaced primary may take to reply */
#define HELD_US    1000000  /* and at least so long after the request: a handover has not proved it silent */
#define UNUSED_US  60000000 /* a connection logged in as a user is closed when idle this long */
#define SPARE_US   10000000 /* and so is one with BACKEND_IS_TEMPORARY */
#define SURPLUS_US 2000000  /* and any other spare, while there are more than FEW_SPARES */
#define FEW_SPARES 16
#define CONFIRM_US 1000000  /* after this long, the server is told that it may drop a receipt */
#define SILENT_US  15000000 /* a living server may be silent so long: three times a script before BUSY */
#define STALLED_US 500000   /* fresh reads leave a replica that is silent for this long */

/* Blocking commands have their own timeout, so request-timeout does not apply. */
static bool is_blocking(const struct request *r) {
    return r->spec && r->spec->route == ROUTE_PRIVATE && r->spec->route_kind != ROUTE_KIND_TRANSACTION;
}

bool backend_blocks(const struct backend *b, const struct request *r) {
    return backend_is_private(b) && is_blocking(r) && r->spec->route_kind != ROUTE_KIND_WAIT;
}

/* A replaced primary may be stalled or cut off, so its requests time out early. One that has stepped down
 * will answer them, but first stores its new role, which takes long on a slow disk. */
static bool is_given_up(const struct upstream *u, const struct request *r, int64_t now_us) {
    int64_t allowed_us =
        DEMOTED_US + 2 * u->round_trip_us; /* a new connection shows whether it has stepped down */
    if (!u->demoted_us || r->sent_us > u->demoted_us || now_us - u->demoted_us <= allowed_us) return false;
    int64_t waited_us = now_us - (is_blocking(r) ? u->demoted_us : r->sent_us);
    int64_t timeout_us = (int64_t)u->thread->conf->request_timeout_ms * 1000;
    if (u->identity.stepped_down) return waited_us > timeout_us;
    return now_us - r->sent_us > (timeout_us / 2 < HELD_US ? timeout_us / 2 : HELD_US);
}

/* The primary can answer a fresh read in time. */
static bool stalls_fresh_reads(const struct backend *b, int64_t now_us, int64_t timeout_us) {
    int64_t stalled_us = STALLED_US + UPSTREAM_FIRST_REPLY_TRIPS * b->upstream->round_trip_us;
    int64_t since_us = now_us - (timeout_us / 2 < stalled_us ? timeout_us / 2 : stalled_us);
    if (b->upstream->thread->conf->read_policy != READ_FRESH || backend_is_mid_reply(b)) return false;
    if (b->first_unsettled && backend_is_fresh_read(b->first_unsettled) && b->first->sent_us < since_us)
        return true;
    for (const struct request *r = b->first; r && r->sent_us < since_us; r = r->behind)
        if (backend_is_fresh_read(r)) return true;
    return false;
}

/* --- slow requests --- */

/* Other servers can stand in for a replica, a sentinel or a server of a pool. */
static bool may_be_slow(const struct upstream *u) {
    return u->thread->conf->set_timeout_ms == 0 && !u->primary && !u->is_sentinel && !u->in_pool &&
           !u->left_us;
}

static bool is_read(const struct request *r) {
    return r->spec && r->spec->flags & COMMAND_READONLY;
}

/* The server refuses all others at once, so a connection that is still silent has the script. The requests
 * behind it will run when it ends, so only reads can be refused. New requests are not sent. */
static void note_busy(struct upstream *u, const struct request *ping) {
    snprintf(u->busy_error, sizeof(u->busy_error), "%.*s", (int)ping->reply.len - 3, ping->reply.ptr + 1);
    int64_t oldest_us = ping->sent_us;
    LIST_EACH(struct backend, b, &u->backends, all) {
        if (b->kind != BACKEND_SHARED || !b->first || b->first->sent_us >= oldest_us) continue;
        oldest_us = b->first->sent_us;
        u->busy_conn = b;
    }
    for (struct request *r = u->busy_conn ? u->busy_conn->first : NULL; r; r = r->behind)
        if (is_read(r) && !(r->flags & (REQUEST_RUNS_SCRIPT | REQUEST_PASSING)))
            request_fail(u->thread, r, "%s", u->busy_error);
}

static void on_pong(struct request *r) {
    struct upstream *u = r->owner;
    bool is_busy = request_has_error(r, ERROR_BUSY);
    u->busy_conn = NULL;
    u->refuses_pings =
        r->flags & REQUEST_FAILED || request_has_error(r, ERROR_MASTERDOWN) || (is_busy && !may_be_slow(u));
    int64_t now_us = io_now_us(u->thread->io);
    bool is_prompt = r->reply.ptr[0] == '+' && now_us - r->sent_us < STALLED_US;
    u->answers_since_us = !is_prompt ? 0 : u->answers_since_us ? u->answers_since_us : now_us;
    if (u->refuses_pings) return;
    u->silent_us = 0;
    if (is_busy) note_busy(u, r);
}

/* For how long the server has answered no PING since `r` became slow. Health checks may be too rare to show
 * that. */
static int64_t measure_silence_us(struct upstream *u, const struct request *r, int64_t now_us,
                                  int64_t timeout_us) {
    if (now_us - r->sent_us > timeout_us / 4 && now_us - u->pinged_us > timeout_us / 4) {
        struct backend *b = backend_find_or_open_anyway(u, 0, 2, may_be_slow(u) ? CONNS_URGENT : 0, NULL);
        if (u->silent_us == 0 || now_us - u->pinged_us > SILENT_US + timeout_us) {
            u->silent_us = now_us;
            u->refuses_pings = false;
        }
        u->pinged_us = now_us;
        if (b) backend_ask(b, on_pong, u, 0, &SLICE("PING"), 1);
    }
    return u->silent_us ? now_us - u->silent_us : 0;
}

/* Whether `r`, the oldest request of `b`, and those behind it have no timeout for now. A connection that is
 * silent for very long without a reason may be broken, although its server lives. */
static bool is_awaited(struct backend *b, const struct request *r, int64_t now_us, int64_t timeout_us) {
    struct upstream *u = b->upstream;
    if (r == NULL || !may_be_slow(u) || (backend_is_private(b) && is_blocking(r))) return false;
    if (measure_silence_us(u, r, now_us, timeout_us) > SILENT_US || u->refuses_pings) return false;
    upstream_note_slow(u);
    return b->kind != BACKEND_SHARED || u->busy_conn == b || !u->ejected ||
           now_us - r->sent_us <= timeout_us * BACKEND_SILENT_TIMES;
}

/* Even with request-timeout, a long query times out only if its server stops answering. A side connection
 * stays open as long, because a server that has stopped reading it would miss its end, and run the held
 * requests after later ones. */
static bool is_working(struct backend *b, int64_t now_us, int64_t timeout_us) {
    if (!(b->kind & BACKEND_WAITS_LONG) || b->greetings) return false;
    return measure_silence_us(b->upstream, b->first, now_us, timeout_us) <= timeout_us;
}

/* Nothing holds up a shared connection for long while its server answers on another. With receipts it is
 * safe to replace it. */
static bool is_broken(const struct backend *b, int64_t timeout_us) {
    const struct upstream *u = b->upstream;
    if (b->kind != BACKEND_SHARED || !b->understands[VERB_SENDER] || !u->answers_since_us || u->silent_us)
        return false;
    int64_t since_us = MAX(u->answers_since_us, MAX(b->heard_us, b->first->sent_us));
    return may_be_slow(u) && u->pinged_us - since_us > timeout_us / 2 &&
           b->out.sent >= b->first->text_at + b->first->text_len;
}

/* --- timeouts --- */

static void expire_from(struct backend *b, struct request *oldest, int64_t now_us, int64_t timeout_us) {
    struct upstream *u = b->upstream;
    struct thread *t = u->thread;
    bool first = oldest == b->first; /* a server that postpones replies has not failed */
    for (struct request *r = oldest, *next; r; r = next) {
        bool given_up = is_given_up(u, r, now_us);
        /* A request that was awaited at a living primary is not overdue merely because that is replaced. */
        int64_t since_us = t->conf->set_timeout_ms ? r->sent_us : MAX(r->sent_us, u->demoted_us);
        if (!given_up && now_us - since_us <= timeout_us) break;
        next = r->behind;
        /* Already failed, or its reply is arriving. */
        if (r->flags & (REQUEST_ANSWERED | REQUEST_PASSING)) continue;
        if (given_up && (b->understands[VERB_SENDER] || b->names_requests || is_read(r))) {
            /* It must leave the queue to go on. */
            backend_close(b, "it was replaced");
            return;
        }
        if (given_up) {
            request_fail(t, r, "ERR shard '%s': %s was replaced; if it was a write it may have happened",
                         u->shard, u->at);
            continue;
        }
        if (!u->traffic->times_out(b, r)) {
            backend_close(b, "it did not reply in time");
            return;
        }
        t->stats.timeouts++;
        u->timeouts++;
        u->requests_failed += first; /* requests that time out together count as one failure */
        first = false;
        request_fail(
            t, r, "ERR shard '%s' at %s did not reply within %lld ms; if it was a write it may have happened",
            u->shard, u->at, (long long)(timeout_us / 1000));
    }
}

/* For an idle connection that has no owner. Closing a tracking connection would empty its clients' caches,
 * and health checks would reopen the usual one at once. */
static bool is_needless(const struct backend *b, int64_t now_us) {
    int64_t unused_us = now_us - b->used_us;
    if (b->credentials && unused_us > UNUSED_US) return true;
    if (b->left || b->first_unsettled || b == b->upstream->usual) return false;
    if (resources_lack_files(now_us)) return true;
    if (b->kind & BACKEND_IS_TEMPORARY) return unused_us > SPARE_US;
    return backend_is_private(b) && b->upstream->spare_count > FEW_SPARES && unused_us > SURPLUS_US;
}

static void expire(struct backend *b, int64_t now_us, int64_t timeout_us) {
    struct upstream *u = b->upstream;
    struct thread *t = u->thread;
    if (b->kind == BACKEND_SHARED && b->state == BACKEND_UP && b->greetings == 0)
        upstream_note_heard(u, b->heard_us);
    if (backend_awaits_file(b)) io_stream_close(&b->stream);
    if (b->has_refused_repeat) backend_close(b, "it cannot tell whether a request has run");
    if (!is_awaited(b, b->first_postponed, now_us, timeout_us))
        expire_from(b, b->first_postponed, now_us, timeout_us);
    if (b->state == BACKEND_UP && now_us - b->unconfirmed_us > CONFIRM_US) backend_confirm_when_idle(b);
    if (b->first == NULL) {
        bool is_in_use = b->first_postponed || (backend_is_private(b) && !list_linked(&b->spare));
        if (!is_in_use && is_needless(b, now_us)) backend_close(b, "it is not needed any more");
        return;
    }
    if (stalls_fresh_reads(b, now_us, timeout_us)) {
        backend_close(b, "it does not answer");
        u->progress.is_stalled = true;
        return;
    }
    if ((b->state < BACKEND_UP || b->greetings) && is_given_up(u, b->first, now_us)) {
        backend_close(b, "it was replaced"); /* its requests are unsent, and go to the new primary */
        return;
    }
    if (backend_awaits_file(b) && b == u->push_conn) /* a timeout would disconnect the subscribers */
        for (struct request *r = b->first; r; r = r->behind)
            r->sent_us = now_us;
    if (backend_awaits_file(b) && now_us - b->first->sent_us > timeout_us) {
        backend_close(b, "the proxy has too many open files"); /* the server's other connections still work */
        return;
    }
    if (b->state < BACKEND_UP && now_us - b->first->sent_us > timeout_us) {
        /* The connection was not established in time, so nothing has been sent. */
        upstream_note_down(u, b->state == BACKEND_RESOLVING ? "its name is not found"
                                                            : "it does not accept connections");
        backend_close(b, u->down_why);
        return;
    }
    /* A blocked read may stay on a replica that answers its health checks: it receives the same writes. */
    bool may_stay = b->retired && backend_blocks(b, b->first) && u->latency_us &&
                    (b->first->spec->flags & COMMAND_READONLY);
    if (b->retired && !may_stay && is_given_up(u, b->first, now_us)) {
        backend_close(b, "it was replaced");
        return;
    }
    if (is_broken(b, timeout_us)) {
        backend_close(b, "its connection is silent");
        return;
    }
    if (is_awaited(b, b->first, now_us, timeout_us)) return;
    if (backend_is_private(b)) { /* its requests belong together and fail together */
        if (is_working(b, now_us, timeout_us)) return;
        if (is_blocking(b->first) || now_us - b->first->sent_us <= timeout_us + b->extra_us) return;
        t->stats.timeouts++;
        u->timeouts++;
        backend_close(b, "it did not reply in time");
        return;
    }
    if (b->greetings && now_us - b->first->sent_us > timeout_us) { /* only the handshake has been sent */
        upstream_note_down(u, "it does not answer");
        backend_close(b, u->down_why);
        return;
    }
    /* A sentinel or a replica has no writes that a new connection could overtake. */
    bool only_reads = u->is_sentinel || (u->primary && u->ejected && b->first->sent_us > u->demoted_us);
    if (now_us - b->first->sent_us > timeout_us * (only_reads ? 1 : BACKEND_SILENT_TIMES) &&
        !is_working(b, now_us, timeout_us)) {
        backend_close(b, "it has been silent for too long");
        return;
    }
    expire_from(b, b->first, now_us, timeout_us);
}

void backends_expire(struct upstream *u, int64_t now_us) {
    for (unsigned i = 0; i < u->replica_count; i++)
        backends_expire(u->replicas[i], now_us);
    upstream_tend(u, now_us);
    if (u->lookup.busy && u->addr.len && now_us - u->lookup.since_us > LOOKUP_US) backends_connect_waiting(u);
    LIST_FOR(at, next, &u->backends)
    expire(LIST_OWNER(at, struct backend, all), now_us, (int64_t)u->thread->conf->request_timeout_ms * 1000);
}
