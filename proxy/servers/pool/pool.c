/* Failures are counted where they happen (backend.c, backend_timeouts.c, health.c) but acted on here, from
 * the thread's timer. So the ring never changes in the middle of a command, and connection lists never change
 * while they are walked. After a ring change, clients with requests in flight wait for their replies before
 * they continue.
 *
 * Without pool-auto-eject no other server takes over a failed server's keys. Its requests just fail at
 * once, until its first passed health check. */
#include "proxy/servers/pool/pool.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"
#include "proxy/servers/backend.h"
#include <stdio.h>

#define KEYS_US 1000000 /* interval between DBSIZE queries of a server */

/* --- ejecting and readmitting --- */

static void change(struct servers *s, uint16_t shard, bool out, const char *why) {
    struct upstream *u = servers_upstream(s, shard);
    if (u->ejected == out) return;
    u->ejected = out;
    u->ejected_us = io_now_us(s->thread->io);
    u->checks_failed = u->checks_passed = u->requests_failed = 0;
    if (out) {
        u->ejections += s->thread->index == 0; /* every thread ejects, but it counts once */
        snprintf(u->down_why, sizeof(u->down_why), "%s", why);
        backends_end_private(u, "it was left out of the pool");
    } else {
        upstream_retry_now(u);
    }
    if (s->thread->conf->pool_auto_eject) servers_leave_out(s, shard, out);
}

struct ejection {
    struct crew_call call;
    char at[TOPOLOGY_TEXT_MAX + 1], why[160];
    bool out;
};

static bool apply_ejection(void *member, struct crew_call *call) {
    struct servers *s = member;
    const struct ejection *ejection = LIST_OWNER(call, struct ejection, call);
    if (s->thread->closing || !s->map->is_pool) return true;
    uint16_t shard = topology_shard_at(s->map, ejection->at);
    if (shard != TOPOLOGY_NONE && strcmp(s->map->shards[shard].primary.at, ejection->at) == 0)
        change(s, shard, ejection->out, ejection->why);
    return true;
}

static void broadcast_ejection(const struct upstream *u, bool out) {
    struct thread *t = u->thread;
    struct ejection *ejection = mem_zalloc(sizeof(*ejection));
    ejection->out = out;
    memcpy(ejection->at, u->at, sizeof(ejection->at));
    snprintf(ejection->why, sizeof(ejection->why), "%s", u->down_why[0] ? u->down_why : "it does not answer");
    bool ejects = t->conf->pool_auto_eject;
    if (out)
        log_warning(t->log, "Server '%s' at %s %s: %s", u->shard, u->at,
                    ejects ? "is left out of the pool" : "is away, and its keys with it", ejection->why);
    else
        log_notice(t->log, "Server '%s' at %s %s", u->shard, u->at,
                   ejects ? "is taken into the pool again" : "is back");
    crew_visit_all(t, &ejection->call, CREW_SERVERS, apply_ejection, NULL);
}

/* True if an ejected server may be readmitted. Without health checks, clients' requests test it once the
 * retry timeout is over. */
static bool is_ready(const struct upstream *u, int64_t now_us) {
    const struct proxy_options *conf = u->thread->conf;
    if (!conf->pool_auto_eject) return conf->health_interval_ms == 0 || u->checks_passed;
    if (now_us - u->ejected_us < (int64_t)conf->pool_retry_ms * 1000) return false;
    return conf->health_interval_ms == 0 || u->checks_passed >= (unsigned)conf->health_successes;
}

static void update_ejection(const struct upstream *u, int64_t now_us) {
    unsigned limit = (unsigned)u->thread->conf->pool_failure_limit;
    if (u->ejected ? is_ready(u, now_us) : u->checks_failed >= limit || u->requests_failed >= limit)
        broadcast_ejection(u, !u->ejected);
}

/* --- key counts --- */

static void counted(struct request *r) {
    struct upstream *u = r->owner;
    struct resp_token token = resp_first_token(buf_slice(&r->reply));
    u->counting = false;
    if (token.type != ':') return;
    u->keys = (uint64_t)token.count;
    u->counted = true;
}

/* Only the first thread sends DBSIZE. */
static void count_keys(struct upstream *u, int64_t now_us) {
    if (u->thread->index || u->counting || u->ejected || now_us - u->keys_us < KEYS_US) return;
    u->keys_us = now_us;
    struct backend *b = backend_shared(u, 0, 2);
    if (b == NULL) return;
    u->counting = true;
    backend_ask(b, counted, u, 0, &SLICE("DBSIZE"), 1);
}

void pool_tend(struct servers *s, int64_t now_us) {
    if (!s->map->is_pool || s->thread->closing) return;
    TOPOLOGY_FOR(i, s->map) {
        struct upstream *u = servers_upstream(s, i);
        update_ejection(u, now_us);
        count_keys(u, now_us);
    }
}
