/* Snapshots and the AOF carry a mark, which records the maxdisk of the server that wrote them. If the data
 * does not fit at startup, the mark tells whether maxdisk was forgotten or lowered, or only maxmemory was
 * lowered. In the last case, the server evicts as Redis does. */
#include "common/base/num.h"
#include "common/memory/fits.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/state/registry.h"
#include "server/memory/budget/budget.h"
#include "server/memory/disk/owner_int.h"
#include <sys/param.h>

/* Writes the mark. Until disk_accept_data has accepted the data, a higher loaded mark is kept: the server may
 * write an AOF before it refuses to start, and the next start must be refused too. */
static void each(void *self, state_visitor *visit, void *arg) {
    const struct disk_owner *o = self;
    char digits[NUM_INT64_CHARS_MAX];
    uint64_t maxdisk = MAX(o->conf.maxdisk, o->has_accepted_data ? 0 : o->marked_maxdisk);
    if (maxdisk && !o->is_all_cold)
        visit(arg, &disk_mark_state, (struct slice){digits, num_format_uint64(digits, maxdisk)});
}

/* A missing maxdisk is logged at once, because the kernel may kill the server before the load ends. */
static void load(void *self, struct slice text) {
    struct disk_owner *o = self;
    if (num_parse_uint64(text.ptr, text.len, &o->marked_maxdisk) && o->marked_maxdisk && !o->conf.maxdisk)
        log_warning(o->parts.log,
                    "This data was written with maxdisk %llu. Without that option, all of it stays in memory",
                    (unsigned long long)o->marked_maxdisk);
}

static void clear(void *self) {
    ((struct disk_owner *)self)->marked_maxdisk = 0;
}

static void replay(void *self, struct slice text, bool from_primary) {
    load(self, text);
}

const struct state_kind disk_mark_state = {
    .name = "torc-maxdisk", .each = each, .load = load, .clear = clear, .replay = replay};

/* The mark stays out of the replication stream, because replicas have their own maxdisk. */
void disk_journal_mark(struct disk_owner *o) {
    struct keyspace *ks = o->parts.keyspace;
    char digits[NUM_INT64_CHARS_MAX];
    if (o->marked_maxdisk == o->conf.maxdisk || !o->has_accepted_data || o->is_all_cold) return;
    if (ks->unit.sinks[SINK_FILE].count == 0 || ks->unit.in_exec || *o->parts.loading) return;
    o->marked_maxdisk = o->conf.maxdisk;
    unit_route(ks, true, false);
    state_journal(ks, &disk_mark_state, (struct slice){digits, num_format_uint64(digits, o->conf.maxdisk)});
    unit_route(ks, true, true);
    unit_end(ks, NULL);
}

bool disk_accept_data(struct disk_owner *o, bool may_shrink) {
    struct memory_facts facts = budget_facts(o->parts.keyspace->budget);
    /* By the end of the load, nearly all values that can go to disk are there. A small excess over the memory
     * limit is accepted only if the disk has room for it. */
    facts.used = (uint64_t)MAX(budget_used(o->parts.keyspace->budget), 0);
    facts.unmovable = 0;
    o->has_accepted_data = may_shrink || o->marked_maxdisk <= o->conf.maxdisk ||
                           facts.policy == MEMORY_EVICTS_NOTHING ||
                           (facts.used <= fits_limit(facts.limit, FITS_ARRIVED_COPY) &&
                            fits(&facts, (struct memory_need){0}, FITS_WRITE));
    if (!o->has_accepted_data)
        log_warning(o->parts.log,
                    "Fatal error: the data does not fit with maxdisk %llu, so keys would be evicted. Start "
                    "with maxdisk %llu, with which it was written. To shrink it on purpose, start with "
                    "maxmemory-policy noeviction, and then restore your policy with CONFIG SET",
                    (unsigned long long)o->conf.maxdisk, (unsigned long long)o->marked_maxdisk);
    return o->has_accepted_data;
}
