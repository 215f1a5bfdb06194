/* A primary whose disk is full or fails is replaced like any failed one, so its clients should only pause.
 *
 *      the disk fails ─► writes are held, and replies that need the disk wait ─┬─► replaced: they are redirected
 *                        PING gets MISCONF, which the sentinels judge          ├─► the disk works: they go on
 *                                                                              └─► no failover: MISCONF
 *
 * The primary cannot know whether its replicas' disks work, so it waits once, for as long as a failover
 * takes. Without a replica it does not wait. */
#include "server/coordination/guard/guard_int.h"
#include <sys/param.h>

#define FAILOVER_MS 3000 /* beyond down-after-milliseconds: an older sentinel's two PINGs, and the lease */
#define DOWN_AFTER_MS_MAX                                                                                    \
    30000 /* clients would not wait for a later failover, so writes are refused at once */

static bool disk_fails(const struct guard *g) {
    return exec_hook_is_active(g->parts.exec, HOOK_AOF_FAILING) ||
           exec_hook_is_active(g->parts.exec, HOOK_SNAPSHOT_FAILING);
}

static bool has_primary_role(const struct guard *g) {
    return guard_is_primary(g) || guard_state_is_fenced_primary(g->state);
}

/* Decides once, at the first call during a failure of the disk. The answer then lasts until a tick or a new
 * role, so the gates that pass a write and the hook that holds it agree. */
static bool expects_failover(void *guard) {
    struct guard *g = guard;
    struct disk_failure *f = &g->disk_failure;
    if (!f->is_known && guard_state_is_managed(g->state)) {
        int64_t down_after_ms = record_setting_number(g->group, "down-after-milliseconds", 0);
        f->is_known = true;
        f->pauses = down_after_ms <= DOWN_AFTER_MS_MAX &&
                    (guard_can_hand_over(g) || g->state == GUARD_FENCED_PRIMARY);
        f->until_us = io_now_us(g->parts.io) + (MIN(down_after_ms, DOWN_AFTER_MS_MAX) + FAILOVER_MS) * 1000;
    }
    return f->pauses && has_primary_role(g);
}

void disk_failure_start(struct guard *g) {
    struct commit_gate *gate = exec_commit_gate(g->parts.exec);
    gate->expects_failover = expects_failover;
    gate->guard = g;
}

bool disk_failure_holds_writes(struct guard *g) {
    return guard_is_primary(g) && disk_fails(g) && expects_failover(g);
}

void disk_failure_tick(struct guard *g) {
    struct disk_failure *f = &g->disk_failure;
    bool fails = guard_state_is_managed(g->state) && disk_fails(g);
    BOARD_PUT(g->heartbeat.board.disk_fails, fails);
    if (!fails) *f = (struct disk_failure){0};
    if (!fails || !expects_failover(g) || io_now_us(g->parts.io) < f->until_us) return;
    /* A primary without a lease may have been replaced, and be unable to store its new role. */
    if (g->state == GUARD_PRIMARY)
        f->pauses = false;
    else
        g->parts.dismiss_waiting(g->parts.owner);
}
