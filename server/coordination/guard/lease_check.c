/* The primary's lease, as the data thread enforces it. Each turn checks it twice:
 *
 *      turn ─► lease valid? ─ yes ─► commands run ─► still valid? ─ yes ─► replies are sent
 *                   └─ no: commands are held              └─ no: this turn's replies are withheld
 *
 * A renewal releases both. If another server becomes the primary instead, held commands run in this
 * server's new role, and withheld replies become UNCONFIRMED errors.
 *
 * Normally the sentinels renew the lease. When their majority is silent, the primary asks its replicas: as
 * long as every replica that could replace it still acknowledges it, none of them has been promoted. */
#include "common/base/panic.h"
#include "server/coordination/guard/guard_int.h"
#include "server/coordination/guard/lease.h"

#define ASK_AGAIN_US 100000

static const char unconfirmed_error[] =
    "UNCONFIRMED this server is no primary any more: the write may be lost, or survive";

/* When the last GETACK that this member answered was sent; 0 if there is none, or if the member has fenced
 * this epoch. */
static int64_t renewed_by(const struct guard *g, const struct record_member *m) {
    LIST_EACH(const struct replica, replica, &g->parts.repl->replicas.all, link) {
        if (replica->member == NULL || strcmp(replica->member, m->id) != 0) continue;
        if (replica->state == REPLICA_ONLINE && replica->epoch <= g->epoch) return replica->renewed_us;
    }
    return 0;
}

/* Replicas that are away or leaving count too: a forced failover may promote one, and the sentinels take the
 * fence of any replica for the end of this lease. Those of a standby site do not. */
static void update_replica_lease(struct guard *g, int64_t now_us) {
    int64_t asked_us[RECORD_MEMBERS_MAX] = {0};
    unsigned count = 0;
    for (unsigned i = 0; i < g->group->member_count; i++)
        if (!g->group->members[i].standby && strcmp(g->group->members[i].id, g->group->primary) != 0)
            asked_us[count++] = renewed_by(g, &g->group->members[i]);
    g->replicas_until_us = lease_of_all(asked_us, count);
    if (count == 0 || now_us - g->replicas_asked_us < ASK_AGAIN_US) return;
    g->replicas_asked_us = now_us;
    replicas_force_acks(&g->parts.repl->replicas);
}

/* No data command runs while the lease is expired, so the only replies to withhold are those of the turn in
 * which it expired. */
static void set_expired(struct guard *g, bool expired, bool ran) {
    bool changed = expired != (g->state == GUARD_PRIMARY_EXPIRED);
    if (changed) {
        guard_state_change(&g->state, expired ? GUARD_PRIMARY_EXPIRED : GUARD_PRIMARY);
        __atomic_store_n(&g->heartbeat.board.waits, expired, __ATOMIC_SEQ_CST);
        exec_note_lease(g->parts.exec, expired);
    }
    if (changed || !ran) g->parts.withhold(g->parts.owner, expired, changed && expired && ran);
}

void guard_check_lease(struct guard *g, bool ran) {
    must(guard_is_primary(g));
    int64_t now_us = io_elapsed_us(g->parts.io), until_us = BOARD_GET(g->heartbeat.board.lease_until_us);
    if (!g->option_needs_lease) {
        set_expired(g, false, ran);
        return;
    }
    if (unlikely(until_us - now_us < LEASE_LOW_US)) {
        update_replica_lease(g, now_us);
        if (g->replicas_until_us > until_us) until_us = g->replicas_until_us;
    }
    set_expired(g, until_us <= now_us, ran);
}

int64_t guard_lease_ms(const struct guard *g) {
    int64_t now_us = io_elapsed_us(g->parts.io), until_us = BOARD_GET(g->heartbeat.board.lease_until_us);
    if (!guard_is_primary(g)) return 0;
    if (g->replicas_until_us == INT64_MAX) return -1;
    if (g->replicas_until_us > until_us) until_us = g->replicas_until_us;
    return until_us > now_us ? (until_us - now_us) / 1000 : 0;
}

void guard_fail_withheld_replies(struct guard *g) {
    g->parts.withheld_failed(g->parts.owner, unconfirmed_error);
    __atomic_store_n(&g->heartbeat.board.waits, false, __ATOMIC_SEQ_CST);
    exec_note_lease(g->parts.exec, false);
    g->parts.withhold(g->parts.owner, false, false);
}

/* --- state for the heartbeat thread --- */

/* The invariants that guard.h states, checked at the end of each turn. */
static void check_invariants(const struct guard *g) {
    must(g->group || !guard_state_is_managed(g->state));
    must(BOARD_GET(g->heartbeat.board.waits) == guard_state_withholds_replies(g->state));
    if (!guard_is_primary(g)) return;
    must(g->epoch == g->group->epoch);
    must(g->epoch >= g->store.now.fence_epoch || g->deferred_by_script || g->server_stopping);
}

void guard_publish(struct guard *g) {
    struct heartbeat_board *b = &g->heartbeat.board;
    check_invariants(g);
    readiness_update(g);
    BOARD_PUT(b->primary, guard_reports_primary(g));
    BOARD_PUT(b->epoch, guard_epoch(g));
    BOARD_PUT(b->version, guard_satisfied_version(g));
    BOARD_PUT(b->offset, g->parts.repl->stream.applied);
    BOARD_PUT(b->state, (uint32_t)guard_member_state(g));
    BOARD_PUT(b->promised, guard_promised_replicas(g));
    BOARD_PUT(b->linked, uplink_shown_state(&g->parts.repl->uplink) == UPLINK_UP);
    BOARD_PUT(b->turn_since_us, 0);
}
