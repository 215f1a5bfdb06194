/* `maxdisk` and `disk-dir`. */
#include "common/memory/resource.h"
#include "server/keyspace/disk/cleaner.h"
#include "server/keyspace/disk/room.h"
#include "server/memory/budget/budget.h"
#include "server/memory/disk/owner_int.h"
#include <sys/param.h>

/* The capacity for values under the new maxdisk. A server that shares a disk assumes that the other servers
 * get the same maxdisk. */
static uint64_t next_capacity(const struct disk_owner *o, uint32_t limit) {
    const struct memory_budget *b = o->parts.keyspace->budget;
    const struct lent_limit *lent = b->lent_disk;
    if (lent == NULL || lent->groups == 0) return segments_capacity(limit, o->disk->file.segment_bytes);
    uint64_t total = bytes_scaled(
        o->conf.maxdisk,
        lent->groups * (budget_facts(b).policy == MEMORY_EVICTS_ANY ? CACHE_DISK_DIVISOR_MAX : 1), 1);
    return segments_capacity(disk_segments_of(o, bytes_above(total, lent->others_bytes)),
                             o->disk->file.segment_bytes);
}

/* What the file cannot keep has to fit into memory, in the proportion of the whole. */
static bool check_lower_limit(const struct disk_owner *o, uint32_t limit, struct conf_error *err) {
    const struct keyspace *ks = o->parts.keyspace;
    const struct segments *f = &o->disk->file;
    struct cold_totals cold = cold_read_totals(&f->totals);
    uint64_t capacity = next_capacity(o, limit);
    /* Records of a quarter of a segment may leave as much of it unused. Tests seal segments even earlier. */
    double needed =
        (double)MIN(segments_occupied(f), (uint64_t)cold.bytes / 3 * 4) * (1 + 1.0 / DISK_MARGIN_SHARE);
    needed += MIN(needed, f->segment_bytes); /* for values that are read, and leave again */
    if (limit >= MIN(ks->budget->file.share / f->segment_bytes, o->used_limit)) return true;
    if (o->parts.is_incomplete(o->parts.server))
        return conf_fail(
            err, "the data is still being loaded, and may not fit. Try again after the load or full sync");
    if (needed <= (double)capacity) return true;
    struct memory_facts now = {.used = (uint64_t)MAX(budget_used(ks->budget), 0),
                               .disk_used = (uint64_t)needed,
                               .cold = (uint64_t)cold.memory};
    double lacking = (double)memory_facts_with_capacity(now, capacity).used -
                     (double)(disk_memory_limit(o) - disk_margin_of(disk_memory_limit(o)));
    return lacking <= 0 || conf_fail(err,
                                     "some values would fit neither on disk nor into memory. "
                                     "Raise maxmemory first, by at least %.0f MB, or delete keys",
                                     lacking * DISK_MARGIN_SHARE / (DISK_MARGIN_SHARE - 1) / (1 << 20) + 0.5);
}

bool disk_check_options(const struct disk_owner *o, struct conf_error *err) {
    uint64_t limit = o->conf.maxdisk / o->conf.segment_bytes;
    if (o->conf.maxdisk && (limit < SEGMENTS_MIN || limit > INT32_MAX))
        return conf_fail(err, "maxdisk must be 0, or between %llu and %llu bytes",
                         SEGMENTS_MIN * (unsigned long long)o->conf.segment_bytes,
                         INT32_MAX * (unsigned long long)o->conf.segment_bytes);
    return true;
}

const char *disk_advise(const struct disk_owner *o, const struct keyspace_conf *limits) {
    if (o->conf.maxdisk == 0 || limits->maxmemory || o->is_all_cold) return NULL;
    return "maxdisk is set without maxmemory, so no value goes to disk until the machine's memory is nearly "
           "full. Set maxmemory";
}

bool disk_apply_options(void *self, struct conf_error *err) {
    struct disk_owner *o = self;
    const struct keyspace *ks = o->parts.keyspace;
    if (ks == NULL) return true; /* disk_start follows */
    uint64_t limit = o->conf.maxdisk / o->conf.segment_bytes;
    if (!disk_check_options(o, err)) return false;
    if (ks->disk && strcmp(o->folder, o->conf.dir ? o->conf.dir : "") != 0)
        return conf_fail(err,
                         "disk-dir cannot change while it holds values. Restart with the new folder, or set "
                         "maxdisk to 0 first");
    if (ks->disk ? !check_lower_limit(o, (uint32_t)limit, err) : limit && !disk_open_file(o, err))
        return false;
    if (ks->disk == NULL) return true;
    ks->budget->file.share = (int64_t)o->conf.maxdisk;
    if (ks->budget->lent_disk == NULL || limit == 0) segments_set_limit(&o->disk->file, (uint32_t)limit);
    o->disk->spills_all = o->conf.spills_all && limit;
    o->disk->spills_named = o->disk->spills_all && o->is_all_cold;
    o->disk->sweep.barren = 0;
    o->has_work = true;
    disk_follow_limit(o);
    cleaner_wake(o->disk);
    if (limit && ks->budget->offers[ROOM_DISK] == OFFER_NONE)
        budget_offer(o->parts.keyspace->budget, ROOM_DISK, OFFER_OPEN);
    return true;
}

static bool is_whole_blocks(void *self, const void *bytes, struct conf_error *err) {
    return *(const uint64_t *)bytes % 4096 == 0 || conf_fail(err, "argument must be a multiple of 4096");
}

/* The hidden options are for tests. */
static const struct conf_option options[] = {
    CONF_OPT_MEMORY("maxdisk", struct disk_conf, maxdisk, 0, INT64_MAX, "0", .apply = disk_apply_options),
    CONF_OPT_STRING("disk-dir", struct disk_conf, dir, NULL, .flags = CONF_PROTECTED,
                    .apply = disk_apply_options),
    CONF_OPT_MEMORY("disk-segment-bytes", struct disk_conf, segment_bytes, 16 << 10, 64 << 20, "4mb",
                    .flags = CONF_HIDDEN | CONF_IMMUTABLE, .validate = is_whole_blocks),
    CONF_OPT_BOOL("disk-spill-all", struct disk_conf, spills_all, "no", .flags = CONF_HIDDEN,
                  .apply = disk_apply_options),
};

void disk_register_options(void *self, struct conf *conf) {
    conf_register(conf, options, CONF_COUNT(options), &((struct disk_owner *)self)->conf, self);
}
