/* Bounds what a replica keeps in memory for a disk that is slow, hangs or fails. A primary makes its writers
 * wait. A replica lets its stream wait only briefly, because its primary may need its acknowledgements.
 *
 *      memory is about to run out       ─► the stream waits for the disk, up to DISK_SUSPECT_MS
 *      too much has waited for too long ─► the gap: nothing is journaled ─► the disk has ended its operations
 *                                                                        ─► a new base is made from memory
 *
 * The old files stay valid until then. They end where the gap begins, and record that stream position. */
#include "common/base/panic.h"
#include "common/failover/disk_wait.h"
#include "server/memory/budget/rules.h"
#include "server/persist/aof/aof_int.h"
#include "server/persist/persist.h"

#define OPEN_SHARE 32 /* the open group may always take one part in so many of the machine's memory */

/* The open group's buffer is copied when it grows. So the stream waits once that copy no longer fits. */
bool aof_delays_stream(const struct aof *a) {
    const struct memory_budget *b = a->parts.keyspace->budget;
    size_t bytes = a->journal.open.len;
    return a->state == AOF_ON && a->gap.open_us && bytes > budget_machine_part(b, OPEN_SHARE) &&
           (io_now_us(a->parts.io) - a->gap.open_us) / 1000 < DISK_SUSPECT_MS &&
           !budget_machine_can_take(b, bytes);
}

/* A short stall may use the memory that the machine can spare, because a rewrite would cost more. */
static bool too_much_waits(struct aof *a) {
    const struct journal *j = &a->journal;
    int64_t now_us = io_now_us(a->parts.io);
    if (a->gap.open_us < j->took_off_us || a->gap.open_us == 0) a->gap.open_us = now_us;
    int64_t waited_ms = (now_us - a->gap.open_us) / 1000;
    if (waited_ms >= DISK_HANGS_MS && j->open.len > AOF_UNWRITTEN_MAX) return true;
    return waited_ms >= DISK_SUSPECT_MS && (int64_t)j->open.len > persist_spare_bytes(a->parts.persist);
}

static void begin_gap(struct aof *a) {
    must(!a->journal.in_exec);
    log_warning(
        a->parts.log,
        "%zu MB of writes are waiting for the disk of %s. This replica adds no more to its append only "
        "file, and rewrites that file from memory when the disk works again",
        journal_unwritten(&a->journal) >> 20, a->place.folder);
    a->gap.point = (struct stream_point){.db = -1};
    a->events.point(a, &a->gap.point);
    a->gap.is_open = true;
    aof_listen(a, false);
    /* Later snapshots must also count as newer than a first base that is just being installed. */
    if (!a->published) a->parts.persist->origin.era++;
    aof_unpublish(a);
    aof_rewrite_abort(a, "too much waits for the disk");
    if (a->has_failed) return; /* writes stay refused */
    a->new_base = BASE_OWED;
    commit_gate_promise(exec_commit_gate(a->parts.exec), false);
}

void aof_gap_turn(struct aof *a) {
    /* The next base will have all writes so far, so none piles up between two rewrites that fail. */
    if (!a->published && a->rewrite == NULL && !journal_busy(&a->journal)) {
        journal_anew(&a->journal);
        if (a->gap.is_open) aof_listen(a, true);
    }
    if (a->gap.is_open || a->journal.open.len == 0 || !a->parts.keyspace->follows)
        a->gap.open_us = 0;
    else if (too_much_waits(a))
        begin_gap(a);
}
