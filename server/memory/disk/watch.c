/* See watch.h. A sample would miss the few large values that may take most of the memory, so a round visits
 * every key, about a million in a minute. */
#include "server/memory/disk/watch.h"
#include "common/base/slab.h"
#include "server/keyspace/database.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/disk/long_strings.h"
#include "server/keyspace/disk/residents.h"
#include "server/memory/budget/budget.h"
#include <sys/param.h>

#define VISITS_PER_TICK 2048

struct round {
    const struct disk *disk;
    const struct database *db;
    uint64_t movable_bytes, long_bytes, visits;
};

static void visit(void *round, void *entry) {
    struct round *r = round;
    const struct entry *e = entry;
    size_t memory = disk_movable_bytes(r->disk, r->db, e);
    r->visits++;
    if (memory && long_string_disk_bytes(r->disk, e)) r->long_bytes += memory;
    if (memory)
        r->movable_bytes +=
            memory - MIN(memory, slab_good_size(entry_size(e) - entry_payload_size(e) + ENTRY_COLD_BYTES));
}

void disk_watch_memory(struct disk_watch *w, const struct disk *d, struct budget budget) {
    const struct keyspace *ks = d->keyspace;
    struct round r = {.disk = d};
    bool goes_on;
    if (ks->shadow) return; /* the second copy and the buffers of a full sync do not stay */
    do {
        r.db = stored_database(ks, w->at.position);
        goes_on = stored_scan(ks, &w->at, visit, &r);
    } while (++r.visits < VISITS_PER_TICK && goes_on && budget_allows(&budget));
    int64_t leaving = d->leaving ? (int64_t)value_memory(d->leaving->source, 0) : 0;
    uint64_t used = (uint64_t)MAX(budget_used(ks->budget) - leaving, 0);
    w->movable_bytes += r.movable_bytes;
    w->long_sum += r.long_bytes;
    w->visits += r.visits;
    w->used_sum += (double)used * (double)r.visits;
    if (!goes_on) {
        w->unmovable_bytes = (uint64_t)MAX(w->used_sum / (double)w->visits - (double)w->movable_bytes, 0);
        w->long_bytes = w->long_sum;
        w->movable_bytes = w->long_sum = w->visits = w->stuck_bytes = 0;
        w->used_sum = 0;
    }
    w->unmovable_bytes = MIN(w->unmovable_bytes, used);
}

uint64_t disk_watch_need_with_long_strings(const struct disk_watch *w, const struct disk *d) {
    uint64_t cold = 0;
    struct slice place;
    void *part;
    for (size_t cursor = 0; map_next(&d->long_parts, &cursor, &place, &part);) {
        const struct long_string *s = ((const struct long_part *)part)->string;
        if (part == s->parts) cold += slab_good_size(s->whole.use.long_bytes);
    }
    if (cold == 0) return 0;
    struct memory_facts f = budget_facts(d->keyspace->budget);
    uint64_t of_keys = memory_need_estimate(keyspace_count(d->keyspace), f.used + f.cold).unmovable;
    uint64_t unmovable = MAX(w->unmovable_bytes, of_keys);
    return cold + MIN(f.used, unmovable + w->long_bytes);
}
