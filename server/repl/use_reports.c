/* Reports are best effort. One that finds the link down or congested is dropped, as is the last one before a
 * promotion, whose reads this server has counted itself. */
#include "server/repl/use_reports.h"
#include "server/keyspace/access.h"
#include "server/keyspace/database.h"

/* --- on a replica --- */

static void send_report(struct io_timer *timer) {
    struct use_reports *r = LIST_OWNER(timer, struct use_reports, timer);
    struct slice records = buf_slice(&r->log.records);
    if (uplink_report_uses(r->uplink, records))
        r->sent += r->log.count;
    else
        for (struct use use; use_log_next(&records, &use);)
            r->log.dropped += use.reads;
    use_log_clear(&r->log);
}

void use_reports_turn(struct use_reports *r) {
    const struct uplink_parts *parts = &r->uplink->parts;
    if (likely(!parts->apply->uses_wanted && parts->keyspace->uses == NULL)) return;
    if (r->uplink->state == UPLINK_NONE) parts->apply->uses_wanted = false;
    parts->keyspace->uses = parts->apply->uses_wanted ? &r->log : NULL;
    if (r->log.count && !io_timer_is_set(&r->timer))
        io_timer_set(parts->io, &r->timer, io_now_us(parts->io) + USE_LOG_PERIOD_US);
}

/* --- on a primary --- */

static bool can_report(const struct replica *replica) {
    return replica->capa_uses && replica->state == REPLICA_ONLINE;
}

bool use_reports_ping_is_due(const struct use_reports *r) {
    const struct uplink_parts *parts = &r->uplink->parts;
    bool wanted = access_decides_eviction(parts->keyspace);
    LIST_EACH(const struct replica, replica, &parts->replicas->all, link) {
        if (can_report(replica) && replica->reports_uses != wanted) return !parts->replicas->silent;
    }
    return false;
}

void use_reports_ping(struct use_reports *r) {
    const struct uplink_parts *parts = &r->uplink->parts;
    bool asks = false;
    LIST_EACH(struct replica, replica, &parts->replicas->all, link) {
        replica->reports_uses = can_report(replica) && access_decides_eviction(parts->keyspace);
        asks |= replica->reports_uses;
    }
    repl_stream_append_control(parts->stream, (struct slice[]){SLICE("PING"), SLICE(USES_MARKER)}, 1 + asks);
}

void use_reports_receive(struct use_reports *r, struct slice records) {
    struct keyspace *ks = r->uplink->parts.keyspace;
    struct use use;
    for (unsigned i = 0; i < USE_LOG_KEYS_MAX && use_log_next(&records, &use); i++) {
        struct database *db = use.db < (uint32_t)ks->databases_end ? ks->databases[use.db] : NULL;
        uint64_t hash = hash_slice(&ks->secret, use.key);
        struct entry *e = db ? database_find(db, use.key, hash).entry : NULL;
        r->received++;
        if (e == NULL) continue;
        access_touch_times(ks, e, use.reads);
        if (ks->uses) use_log_add(ks->uses, use, hash);
    }
}

/* --- start and stop --- */

void use_reports_init(struct use_reports *r, struct uplink *uplink) {
    r->uplink = uplink;
    io_timer_init(&r->timer, send_report);
}

void use_reports_stop(struct use_reports *r) {
    const struct uplink_parts *parts = &r->uplink->parts;
    parts->apply->uses_wanted = false;
    parts->keyspace->uses = NULL;
    io_timer_cancel(parts->io, &r->timer);
    use_log_clear(&r->log);
}
