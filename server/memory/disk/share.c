/* Tells the budget what the values need of disk and memory, and keeps the file within its allotment. */
#include "common/memory/fits.h"
#include "server/keyspace/disk/cleaner.h"
#include "server/memory/budget/budget.h"
#include "server/memory/disk/owner_int.h"
#include <sys/param.h>

uint32_t disk_segments_of(const struct disk_owner *o, uint64_t bytes) {
    return o->conf.maxdisk ? (uint32_t)MIN(MAX(bytes / o->conf.segment_bytes, SEGMENTS_MIN), INT32_MAX) : 0;
}

uint32_t disk_reachable_segments(const struct disk_owner *o) {
    const struct lent_limit *lent = o->parts.keyspace->budget->lent_disk;
    return disk_segments_of(o, lent ? lent->reachable_bytes : o->conf.maxdisk);
}

/* The file's next limit, in segments. Values that no longer fit the file return to memory. So if the
 * allotment is less than the values need, the file shrinks by one segment at a time, and only while memory
 * has room or eviction makes some. */
static uint32_t next_limit(const struct disk_owner *o, uint32_t needed) {
    const struct memory_budget *b = o->parts.keyspace->budget;
    const struct segments *f = &o->disk->file;
    uint32_t allotted = disk_segments_of(o, b->lent_disk ? b->lent_disk->allotted_bytes : o->conf.maxdisk);
    if (allotted >= MIN(needed, f->limit) || allotted >= f->end) return allotted;
    return f->beyond || budget_used(b) > b->spill_limit ? f->limit : f->end - 1;
}

void disk_follow_share(struct disk_owner *o, enum spill_result result) {
    struct memory_budget *b = o->parts.keyspace->budget;
    struct disk *d = o->disk;
    struct segments *f = &d->file;
    uint64_t occupied = segments_occupied(f);
    uint32_t needed = MAX(segments_for(occupied, f->segment_bytes), d->is_full ? f->limit + 1 : SEGMENTS_MIN);
    uint32_t limit = next_limit(o, needed), reachable = disk_reachable_segments(o);
    /* The file can grow, so writers wait for the other servers to give up space instead of evicting. */
    if (MAX(limit, reachable) > f->limit) d->is_full = false;
    if (limit != f->limit) {
        segments_set_limit(f, limit);
        cleaner_wake(d);
        o->has_work = true;
    }
    b->file.used = (int64_t)MIN(f->end, limit + f->beyond) * f->segment_bytes;
    b->file.needed = (int64_t)needed * f->segment_bytes;

    struct memory_facts facts = {.used = (uint64_t)MAX(budget_used(b), 0),
                                 .disk_room =
                                     bytes_above(segments_capacity(reachable, f->segment_bytes), occupied)};
    if (result == SPILL_NOTHING || facts.used < o->watch.stuck_bytes) o->watch.stuck_bytes = facts.used;
    facts.unmovable = MAX(o->watch.unmovable_bytes + d->hot.bytes, o->watch.stuck_bytes);
    b->needed_bytes = (int64_t)fits_least_memory(&facts, (struct memory_need){0}, FITS_WRITE);
}
