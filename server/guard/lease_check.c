/* A primary's lease, as the data thread sees it.
 *
 *      turn ─► is there a lease? ─ yes ─► commands run ─► is there still one? ─ yes ─► replies leave
 *                   └─ no: they wait                          └─ no: those of this turn wait
 *      renewed ─► all go on             another primary ─► commands are run by what this is then, and replies
 *                                                          that waited become UNCONFIRMED
 *
 * Usually sentinels renew it. Where their majority is silent, the replicas are asked: while all that could
 * take its place answer this primary, nobody has. */
#include "server/guard/guard_int.h"
#include "server/guard/lease.h"

#define ASK_REPLICAS_US 250000 /* before the sentinels' lease is over */
#define ASK_AGAIN_US    100000

static const char over_text[] =
    "UNCONFIRMED this server is no primary any more: the write may be lost, or survive";

/* When this member was last asked for its word and gave it; 0: never, or it refuses. */
static int64_t renewed_by(const struct guard *g, const struct record_member *m) {
    LIST_FOR(at, next, &g->parts.repl->replicas.all) {
        const struct replica *replica = LIST_OWNER(at, struct replica, link);
        if (replica->member == NULL || strcmp(replica->member, m->id) != 0) continue;
        if (replica->state == REPLICA_ONLINE && replica->epoch <= g->epoch) return replica->renewed_us;
    }
    return 0;
}

static void count_replicas(struct guard *g, int64_t now_us) {
    int64_t asked_us[RECORD_MEMBERS_MAX] = {0};
    unsigned count = 0;
    for (unsigned i = 0; i < g->group->member_count; i++)
        if (record_ack_counts(g->group, &g->group->members[i]))
            asked_us[count++] = renewed_by(g, &g->group->members[i]);
    g->replicas_until_us = lease_of_all(asked_us, count);
    if (count == 0 || now_us - g->replicas_asked_us < ASK_AGAIN_US) return;
    g->replicas_asked_us = now_us;
    replicas_force_acks(&g->parts.repl->replicas);
}

/* While it is over no command runs that would tell of data: so only the replies of the turn in which it ended
 * have to wait. */
static void lapse(struct guard *g, bool lapsed, bool ran) {
    bool fresh = lapsed && ran && !g->lapsed;
    if (lapsed != g->lapsed) __atomic_store_n(&g->heartbeat.board.waits, lapsed, __ATOMIC_SEQ_CST);
    if (lapsed != g->lapsed || !ran) g->parts.withhold(g->parts.owner, lapsed, fresh);
    g->lapsed = lapsed;
}

void guard_check_lease(struct guard *g, bool ran) {
    int64_t now_us = io_elapsed_us(g->parts.io), until_us = BOARD_GET(g->heartbeat.board.lease_until_us);
    if (!g->needs_lease) {
        lapse(g, false, ran);
        return;
    }
    if (unlikely(until_us - now_us < ASK_REPLICAS_US)) {
        count_replicas(g, now_us);
        if (g->replicas_until_us > until_us) until_us = g->replicas_until_us;
    }
    lapse(g, until_us <= now_us, ran);
}

int64_t guard_lease_ms(const struct guard *g) {
    int64_t now_us = io_elapsed_us(g->parts.io), until_us = BOARD_GET(g->heartbeat.board.lease_until_us);
    if (g->state != MEMBER_LEADING) return 0;
    if (g->replicas_until_us == INT64_MAX) return -1;
    if (g->replicas_until_us > until_us) until_us = g->replicas_until_us;
    return until_us > now_us ? (until_us - now_us) / 1000 : 0;
}

void guard_end_lease(struct guard *g) {
    if (g->lapsed) g->parts.withheld_failed(g->parts.owner, over_text);
    lapse(g, false, true);
}

/* --- what watchers see --- */

void guard_publish(struct guard *g) {
    struct heartbeat_board *b = &g->heartbeat.board;
    BOARD_PUT(b->leads, guard_reports_primary(g));
    BOARD_PUT(b->epoch, guard_epoch(g));
    BOARD_PUT(b->version, guard_satisfied_version(g));
    BOARD_PUT(b->offset, g->parts.repl->stream.applied);
    BOARD_PUT(b->state, (uint32_t)guard_member_state(g));
    BOARD_PUT(b->turn_since_us, 0);
}
