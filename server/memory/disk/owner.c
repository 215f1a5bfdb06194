/* See owner.h. A turn has two steps here:
 *
 *      before the requests   values that have been read go into their tables, and their requests resume
 *      in the background     claims end, the cleaner works, and values leave until memory has a margin again
 *
 * Writes wait only when they have used up that margin, which is when the disk lags. */
#include "server/memory/disk/owner.h"
#include "common/conf/conf.h"
#include "common/io/io_file.h"
#include "server/exec/cold_values.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/databases.h"
#include "server/keyspace/disk/cleaner.h"
#include "server/keyspace/disk/cold_walk.h"
#include "server/keyspace/disk/damage.h"
#include "server/keyspace/disk/damage_search.h"
#include "server/keyspace/disk/hot_strings.h"
#include "server/keyspace/disk/large_claims.h"
#include "server/keyspace/disk/long_strings.h"
#include "server/keyspace/disk/spill.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/walk.h"
#include "server/loop/loop.h"
#include "server/memory/budget/rules.h"
#include "server/memory/disk/owner_int.h"

#define SLACK_SHARE      16 /* of the limit: a full replica may need so much more than its primary */
#define SLICE_US         200
#define URGENT_SLICE_US  1000 /* while writes wait */
#define FETCH_US         1000
#define STEPS_PER_LOOK   8 /* steps between two looks at the clock */
#define REQUESTS_POLL_US 10000
#define WALK_STALL_MS    10000
#define FLUSHED_SHARE    8 /* of the file */
#define TEST_MAXDISK     ((uint64_t)256 << 30)

/* --- opening and closing --- */

const char *disk_wanted_folder(const struct disk_owner *o) {
    return o->conf.dir ? o->conf.dir : *o->parts.dir;
}

bool disk_open_file(struct disk_owner *o, struct conf_error *err) {
    struct keyspace *ks = o->parts.keyspace;
    if (o->disk == NULL) {
        o->disk = mem_alloc(sizeof(*o->disk));
        *o->disk = (struct disk){.keyspace = ks,
                                 .file = {o->parts.io, o->parts.log, &ks->secret, ks->budget,
                                          .segment_bytes = (uint32_t)o->conf.segment_bytes}};
        list_init(&o->disk->arrived);
        list_init(&o->disk->large_claims);
        *o->parts.comes_into_use = true;
    }
    int error = segments_open(&o->disk->file, disk_wanted_folder(o));
    if (error)
        return conf_fail(err,
                         "no file for values can be made in '%s': %s. Create that folder, or set disk-dir",
                         disk_wanted_folder(o), strerror(-error));
    mem_free(o->folder);
    o->folder = mem_strdup(o->conf.dir ? o->conf.dir : "");
    ks->disk = o->disk;
    ks->budget->disk_facts = (struct fact_source){disk_fill_facts, o};
    ks->budget->spill_limit = INT64_MAX; /* until disk_follow_limit lowers it */
    budget_offer(ks->budget, ROOM_DISK, OFFER_OPEN);
    cold_values_start(o->parts.exec);
    log_notice(o->parts.log, "Values that do not fit into memory go to a file without a name in %s",
               disk_wanted_folder(o));
    o->is_in_memory = io_disk_is_memory(o->parts.io, o->disk->file.fd);
    if (o->is_in_memory)
        log_warning(o->parts.log,
                    "%s is in memory (tmpfs or ramfs), so cold values fill the machine's memory beyond "
                    "maxmemory. Set disk-dir to a folder on a disk",
                    disk_wanted_folder(o));
    if (!o->disk->file.is_direct)
        log_warning(o->parts.log,
                    "That file system refuses O_DIRECT, so the kernel also caches these values");
    return true;
}

static void forget_residents(struct disk *d) {
    newcomers_deinit(&d->written);
    newcomers_deinit(&d->fetched);
    newcomers_deinit(&d->large);
    map_deinit(&d->busy_strings);
    hot_strings_deinit(d);
    popular_deinit(&d->popular);
    copies_deinit(&d->copies);
}

static void close_file(struct disk_owner *o) {
    forget_residents(o->disk);
    segments_close(&o->disk->file);
    o->parts.keyspace->disk = NULL;
    o->parts.keyspace->working.growth_bytes = o->working_bytes = 0;
    budget_offer(o->parts.keyspace->budget, ROOM_DISK, OFFER_NONE);
    log_notice(o->parts.log, "All values are in memory again");
}

/* --- turns --- */

static bool has_had_file(void *self) {
    return ((const struct disk_owner *)self)->disk != NULL;
}

static bool is_open(const struct disk_owner *o) {
    return o->parts.keyspace->disk != NULL;
}

static bool has_fetch_work(const struct disk *d) {
    return !list_empty(&d->arrived) || large_claims_have_work(d);
}

static void take_arrived(void *self, struct loop *loop) {
    struct disk_owner *o = self;
    if (!is_open(o) || !has_fetch_work(o->disk)) return;
    struct budget budget = budget_for(o->parts.measured, FETCH_US);
    fetch_step(o->disk, &budget);
    disk_count_memory(o);
    large_claims_step(o->disk); /* values that it gives up stay exempt until they can leave */
}

static enum spill_result spill_some(struct disk_owner *o, struct budget *budget) {
    enum spill_result result = SPILL_GOES_ON;
    int64_t used = budget_used(o->parts.keyspace->budget);
    for (unsigned i = 1; result == SPILL_GOES_ON && disk_must_spill(o); i++) {
        result = spill_step(o->disk, true);
        /* Each of the steps may be for a large value. */
        if ((i % STEPS_PER_LOOK == 0 || o->disk->record.bytes.len > UINT16_MAX) && !budget_allows(budget))
            break;
    }
    disk_note_freed(o, used - budget_used(o->parts.keyspace->budget));
    return result;
}

/* A snapshot keeps the old records of changed keys until it has saved them. If those fill the file, it saves
 * them first, and writers wait for that. It keeps flushed keys to its end, so it has to fail if those are
 * many. */
static bool awaits_walk(struct disk_owner *o) {
    struct keyspace *ks = o->parts.keyspace;
    if (!o->disk->is_full) return false;
    if (walk_kept_disk_bytes(ks->walk) > segments_occupied(&o->disk->file) / FLUSHED_SHARE) {
        walk_abort(ks, "the values of flushed keys fill maxdisk");
        o->awaits_flushed = true;
    }
    if (o->awaits_flushed) return true;
    cold_walk_hurry(o->disk->walk);
    if (!cold_walk_holds_space(o->disk->walk)) return false;
    if (walk_idle_ms(ks->walk) > WALK_STALL_MS)
        walk_abort(ks, "it stands still, and its old values fill maxdisk");
    return true;
}

static enum room_offer room_after(struct disk_owner *o, enum spill_result result) {
    struct disk *d = o->disk;
    struct keyspace *ks = o->parts.keyspace;
    if (o->awaits_flushed && !walk_kept_disk_bytes(ks->walk) && !reaper_pending(ks->reaper))
        o->awaits_flushed = o->lacks_index = false;
    if (result == SPILL_NO_INDEX && (!o->lacks_index || o->made_at_wake != d->file.made)) {
        o->made_at_wake = d->file.made;
        o->lacks_index = o->has_work = true;
        cleaner_wake(d);
    }
    if (result != SPILL_LATER)
        o->disk->is_full = result == SPILL_FULL || (result == SPILL_NO_INDEX && !cleaner_is_at_work(d));
    disk_follow_share(o, result);
    if (awaits_walk(o)) o->disk->is_full = false;
    if (segments_failure(&d->file) && result != SPILL_FULL && result != SPILL_NOTHING) return OFFER_FAILING;
    int64_t limit = disk_memory_limit(o);
    bool lacks_values = result == SPILL_NOTHING &&
                        (d->file.limit == 0 || budget_used(ks->budget) > limit - disk_margin_of(limit));
    return o->disk->is_full || lacks_values ? OFFER_NONE : OFFER_OPEN;
}

/* A load and a replica must store every key, so they can outgrow the memory limit. Before the kernel would
 * kill the server, they are made to wait as if the disk were failing. A full sync first drops the old
 * data. */
static enum room_offer guard_machine(struct disk_owner *o, enum room_offer room) {
    const struct keyspace *ks = o->parts.keyspace;
    int64_t used = budget_used(ks->budget);
    bool outgrows = (room == OFFER_NONE || o->halts_loading) && o->conf.maxdisk &&
                    (ks->budget->unlimited || *o->parts.loading) && !(ks->shadow && keyspace_count(ks)) &&
                    used - ks->budget->spill_limit / SLACK_SHARE > ks->budget->spill_limit;
    const char *cause =
        o->disk->is_full ? "maxdisk is reached" : "Keys and values that cannot go to disk fill maxmemory";
    o->halts_loading = outgrows && budget_data_fills_machine(ks->budget);
    if (outgrows && !o->has_outgrown)
        log_warning(o->parts.log,
                    "%s. A load or a replica leaves out no key, so memory grows beyond maxmemory. Raise %s",
                    cause, o->disk->is_full ? "maxdisk" : "maxmemory");
    o->has_outgrown = outgrows || (o->has_outgrown && used > ks->budget->spill_limit);
    if (o->halts_loading && !o->has_halted)
        log_warning(o->parts.log,
                    "%s, and the data nears the %llu MB of the machine or container. The load or the "
                    "primary's stream waits until you %s",
                    cause, (unsigned long long)(ks->budget->machine_bytes >> 20),
                    o->disk->is_full ? "raise maxdisk, or give the server more memory"
                                     : "give the server more memory");
    o->has_halted = o->halts_loading || (o->has_halted && o->has_outgrown);
    return o->halts_loading ? OFFER_FAILING : room;
}

/* Whether the eviction of cold keys has made room in a full file. */
static bool has_regained_room(const struct disk_owner *o) {
    return o->disk->is_full && o->parts.keyspace->budget->offers[ROOM_DISK] == OFFER_OPEN;
}

static void write_open_segment(struct disk *d) {
    if (d->file.open && d->file.open->length) segments_seal(&d->file);
}

static void work(void *self, struct loop *loop) {
    struct disk_owner *o = self;
    struct keyspace *ks = o->parts.keyspace;
    const char *advice = disk_advise(o, &ks->conf);
    if (advice && !o->advice) log_warning(o->parts.log, "%s", advice);
    o->advice = advice;
    disk_journal_mark(o);
    if (!is_open(o) && !o->has_requests) return;
    struct disk *d = o->disk;
    int64_t begun_us = loop_clock_us(loop);
    o->has_requests = cold_values_step(o->parts.exec);
    disk_count_memory(o);
    if (!is_open(o)) return;
    if (ks->budget->spill_limit != disk_memory_limit(o)) disk_follow_limit(o);
    o->used_limit = disk_segments_of(o, o->conf.maxdisk);
    if (has_regained_room(o)) o->disk->is_full = false;
    disk_reserve_working_memory(o);
    bool writers_wait = budget_delays(ks->budget, GROWTH_FETCH);
    int64_t slice_us = writers_wait ? URGENT_SLICE_US : SLICE_US;
    bool cleans = d->cleaning || d->cleaner_due, spills = d->file.limit && disk_must_spill(o);
    struct budget budget = cleans ? budget_for(o->parts.measured, slice_us) : (struct budget){0};
    o->has_work = cleaner_tend_long_strings(d);
    o->has_work |= cleans && cleaner_step(d, &budget);
    if (damage_search_is_on(d)) {
        budget = budget_for(o->parts.measured, slice_us);
        o->has_work |= damage_search_step(d, &budget);
    }
    if (spills) budget = budget_for(o->parts.measured, slice_us);
    enum spill_result result = spills          ? spill_some(o, &budget)
                               : d->file.limit ? SPILL_GOES_ON
                                               : SPILL_NOTHING;
    o->has_work |= spills && result == SPILL_GOES_ON && disk_must_spill(o);
    if (d->spills_all && !d->spills_named && result == SPILL_NOTHING) write_open_segment(d);
    disk_exempt_requests(o, result);
    budget_offer(ks->budget, ROOM_DISK, room_after(o, result));
    if (ks->budget->spill_limit != disk_memory_limit(o)) disk_follow_limit(o);
    budget_offer(ks->budget, ROOM_DISK, guard_machine(o, ks->budget->offers[ROOM_DISK]));
    if (d->file.limit == 0 && d->file.count == 0 && !d->leaving && !d->file.assemblies &&
        list_empty(&d->large_claims))
        close_file(o);
    disk_count_memory(o);
    o->has_work |=
        writers_wait && !budget_delays(ks->budget, GROWTH_FETCH); /* they resume in the next turn */
    if (ks->budget->offers[ROOM_DISK] != OFFER_OPEN && !ks->evicting && budget_excess(ks->budget))
        evict_ask(ks);
    if (loop->measured && (cleans || spills)) loop_note_slice(loop, "disk", begun_us);
}

static int64_t next_due_us(void *self, const struct loop *loop) {
    struct disk_owner *o = self;
    if (!is_open(o)) return MODULE_IDLE;
    if (o->has_work || has_regained_room(o) || has_fetch_work(o->disk)) return 0;
    return o->has_requests || working_is_awaited(&o->parts.keyspace->working) ||
                   !list_empty(&o->disk->large_claims)
               ? REQUESTS_POLL_US
               : MODULE_IDLE;
}

static void tick(void *self, struct loop *loop) {
    struct disk_owner *o = self;
    if (!is_open(o)) return;
    disk_follow_limit(o);
    o->measured_at_bytes = 0;
    disk_watch_memory(&o->watch, o->disk, budget_for(o->parts.measured, SLICE_US));
    hot_strings_tick(o->disk, o->watch.unmovable_bytes);
    if (o->disk->cleaner_due == 0) cleaner_wake(o->disk);
    /* With a segment for each request, the kernel would take many seconds to free the file at the exit. */
    if (o->disk->spills_named) write_open_segment(o->disk);
}

static void warn_of_full_memory(struct disk_owner *o) {
    if (o->parts.keyspace->budget->offers[ROOM_DISK] != OFFER_FAILING) o->has_warned = false;
    if (o->has_warned || o->halts_loading || budget_state(o->parts.keyspace->budget) != BUDGET_DISK_FAILING)
        return;
    o->has_warned = true;
    log_warning(o->parts.log,
                "Memory is full while the disk fails. A load and a primary's stream wait until the "
                "disk works again, or maxmemory is raised");
}

static void tick_second(void *self, struct loop *loop) {
    struct disk_owner *o = self;
    if (!is_open(o)) return;
    warn_of_full_memory(o);
    segments_tick(&o->disk->file);
    spill_tick(o->disk);
    if (!*o->parts.loading) damage_search_tick(o->disk);
    map_shrink(&o->disk->claimed_keys);
    map_shrink(&o->disk->fetches);
    map_shrink(&o->disk->long_parts);
    map_deinit(&o->disk->seen);
}

/* --- life --- */

bool disk_start(struct disk_owner *o, const struct disk_parts *parts) {
    struct conf_error err = {0};
    o->parts = *parts;
    o->is_all_cold = getenv("TORC_TEST_ALL_COLD") != NULL;
    if (o->is_all_cold) {
        o->conf.spills_all = true;
        if (o->conf.maxdisk == 0) o->conf.maxdisk = TEST_MAXDISK;
    }
    if (disk_apply_options(o, &err)) return true;
    log_warning(parts->log, "Fatal error: %s", err.text);
    return false;
}

void disk_drain(struct disk_owner *o) {
    if (o->disk == NULL) return;
    cleaner_stop(o->disk);
    for (;; io_turn(o->parts.io, -1)) {
        fetch_step(o->disk, &(struct budget){.steps = INT64_MAX});
        if (!segments_have_jobs(&o->disk->file)) break;
    }
    damage_search_end(o->disk);
    fetch_deinit(o->disk);
    damage_deinit(o->disk);
    budget_book(o->parts.keyspace->budget, ACCOUNT_QUERIES, &o->request_bytes, 0);
}

void disk_deinit(struct disk_owner *o) {
    if (o->disk == NULL) return;
    long_strings_deinit(o->disk);
    if (is_open(o)) segments_abandon(&o->disk->file);
    forget_residents(o->disk);
    rdb_out_deinit(&o->disk->record);
    buf_deinit(&o->disk->error);
    mem_free(o->disk);
    mem_free(o->folder);
}

const struct module disk_module = {
    .options = disk_register_options,
    .in_use = has_had_file,
    .next_due_us = next_due_us,
    .step = {[STAGE_BEFORE_REQUESTS] = take_arrived,
             [STAGE_BACKGROUND] = work,
             [STAGE_TICK] = tick,
             [STAGE_SECOND] = tick_second},
};
