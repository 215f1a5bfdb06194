/* The facts and the actions of the state machine in old_data.h. The stream keeps its id and offset while the
 * old data is dropped. */
#include "common/base/num.h"
#include "common/record/record.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/keys.h"
#include "server/memory/budget/rules.h"
#include "server/repl/replica/uplink_int.h"

#define SAVE_SECONDS_MAX 5 /* for which a save may hold up the primary's snapshot */

/* --- room for both --- */

static uint64_t incoming_bytes(const struct uplink *u) {
    return rdb_receiver_used_mem(u->transfer.receiver);
}

static uint64_t allocated_bytes(const struct uplink *u) {
    return (uint64_t)u->parts.keyspace->account->used;
}

static bool machine_holds(const struct uplink *u, uint64_t bytes) {
    return bytes <= budget_arrival_limit(u->parts.keyspace->budget, u->attempt.machine_memory, bytes);
}

static bool machine_has_room(const struct uplink *u, uint64_t more_bytes) {
    uint64_t bytes = bytes_sum(allocated_bytes(u), more_bytes);
    return machine_holds(u, budget_unspilled_bytes(u->parts.keyspace->budget, bytes));
}

/* Two copies of what cannot go to disk may exceed maxmemory, as all data does without a disk. */
static bool disk_overflows(const struct keyspace *ks) {
    return budget_facts(ks->budget).disk == MEMORY_DISK_FULL && disk_is_exhausted(ks);
}

/* The size of the difference is not known in advance, so the memory is watched as it fills. */
bool uplink_difference_fits(const struct uplink *u) {
    return !disk_overflows(u->parts.keyspace) && machine_has_room(u, 0);
}

/* The primary's figure is only a forecast: its values may be compressed, or unable to go to a disk. So after
 * the first check the memory is watched as it fills. */
void uplink_check_room(struct uplink *u) {
    const struct keyspace *ks = u->parts.keyspace;
    if (!rdb_receiver_has_data(u->transfer.receiver) || keyspace_count(ks) == 0) return;
    uint64_t more_bytes = u->attempt.has_checked_room ? 0 : incoming_bytes(u);
    u->attempt.has_checked_room = true;
    if (u->parts.conf->load_mode == REPL_LOAD_FLUSH)
        u->attempt.shortage = SHORTAGE_BY_OPTION;
    else if (!machine_has_room(u, more_bytes))
        u->attempt.shortage = SHORTAGE_MEMORY;
    else if (disk_overflows(ks))
        u->attempt.shortage = SHORTAGE_MAXDISK;
}

/* --- facts --- */

static bool files_are_current(const struct uplink *u) {
    if (!u->parts.conf->read_only || !aof_or_snapshot_exists(u->parts.aof)) return false;
    if (u->parts.aof->conf.appendonly) return aof_has_all_writes(u->parts.aof);
    const struct persist *p = u->parts.persist;
    if (!p->begun && p->stats.keys_expired) return false; /* a replica would load those keys too */
    uint64_t offset = p->begun ? p->begun_offset : p->loaded.offset;
    return p->saved == p->begun && offset == u->parts.stream->applied && u->parts.keyspace->dirty == 0 &&
           persist_has_known_file(p);
}

/* A drop would abort a snapshot, and leave a rewrite of the append-only file without data. */
static bool is_saving(const struct uplink *u) {
    const struct persist *p = u->parts.persist;
    return u->discarded.wanted || p->snapshot || p->wanted || p->synced.is_offered || u->parts.aof->rewrite;
}

static bool is_cache(const struct uplink *u) {
    const struct repl_membership *m = u->parts.membership;
    const struct record_group *group = repl_is_managed(m) ? m->group_of(m->owner) : NULL;
    return budget_facts(u->parts.keyspace->budget).policy == MEMORY_EVICTS_ANY &&
           !(group && record_election_acks(group));
}

static enum old_data next_state(const struct uplink *u) {
    const struct keyspace *ks = u->parts.keyspace;
    const struct sync_attempt *attempt = &u->attempt;
    struct old_data_facts facts = {
        .shortage = attempt->shortage,
        .is_syncing = u->state == UPLINK_LOADING,
        .is_repeat = attempt->is_repeat,
        .has_arrived = u->transfer.ended,
        .spool_is_full = u->transfer.spool && file_queue_is_full(u->transfer.spool),
        .is_saving = is_saving(u),
        .save_is_slow = attempt->save_seconds >= num_clamp(u->parts.conf->timeout_s / 2, 1, SAVE_SECONDS_MAX),
        .is_freeing = reaper_pending(ks->reaper),
        .is_loading = u->parts.persist->loading};
    if (u->old_data == OLD_DATA_SAVING && !facts.is_saving) { /* only then, because it asks the disk */
        facts.files_are_current = files_are_current(u);
        facts.may_overflow = !is_cache(u) && machine_holds(u, allocated_bytes(u) + incoming_bytes(u));
    }
    return old_data_step(u->old_data, &facts);
}

/* --- actions --- */

/* The spool leaves room for the files of persistence, and for values that go to disk. */
static void spool_snapshot(struct uplink *u) {
    const struct uplink_parts *parts = &u->parts;
    bool needs_disk = parts->aof->conf.appendonly || parts->persist->conf.save.count || parts->keyspace->disk;
    log_warning(parts->log,
                "The master's data (%llu MB) does not fit into %s beside what is served (%llu MB). It waits "
                "in a temporary file until all of it has arrived",
                (unsigned long long)(incoming_bytes(u) >> 20),
                u->attempt.shortage == SHORTAGE_MEMORY ? "memory" : "maxmemory and maxdisk",
                (unsigned long long)parts->keyspace->account->used >> 20);
    struct file_queue_conf conf = {.io = parts->io,
                                   .log = parts->log,
                                   .pool = parts->apply->parts.pool,
                                   .name = "snapshot",
                                   .without_file = "The full sync needs room before all of it has arrived",
                                   .id = u->stats.attempts_total,
                                   .file_max = INT64_MAX,
                                   .memory_file_max = 1,
                                   .leave_free = needs_disk ? (int64_t)incoming_bytes(u) : 0,
                                   .reads_first = true};
    transfer_begin_spool(&u->transfer, conf, *parts->persist->folder);
}

/* A failed save is not repeated: the cause may be a damaged value, which only the sync repairs. */
static void save(struct uplink *u) {
    if (u->attempt.is_repeat || u->parts.aof->conf.appendonly || files_are_current(u)) return;
    persist_save_soon(u->parts.persist);
}

static void drop(struct uplink *u) {
    const struct uplink_parts *parts = &u->parts;
    if (u->attempt.shortage == SHORTAGE_BY_OPTION)
        log_notice(parts->log,
                   "The old data is dropped before the new is loaded, as repl-diskless-load says");
    else
        log_warning(parts->log, "The old data is dropped now, and clients wait for the new");
    aof_note_point(parts->aof);
    u->dropped_keys = keyspace_count(parts->keyspace);
    parts->persist->data_dropped = parts->persist->loading = true;
    u->far.complete_until_ms = 0;
    key_flush_all(parts->keyspace);
    state_clear(parts->keyspace);
    replicas_disconnect(parts->replicas);
}

static void begin_reload(struct uplink *u) {
    log_notice(u->parts.log, "The full sync has failed, so this replica loads its old data from its files");
    if (u->parts.aof->state == AOF_ON)
        aof_load_again(u->parts.aof);
    else
        persist_load_again(u->parts.persist);
}

static bool has_old_data_again(const struct uplink *u) {
    const struct persist *p = u->parts.persist;
    const struct aof *a = u->parts.aof;
    return !p->failed && (!a->conf.appendonly || (aof_has_all_writes(a) && !a->strange)) &&
           p->loaded.offset == u->parts.stream->applied &&
           keyspace_count(u->parts.keyspace) == u->dropped_keys;
}

static void end_reload(struct uplink *u) {
    if (has_old_data_again(u)) {
        u->parts.persist->data_dropped = false;
        uplink_retry_now(u);
        return;
    }
    log_warning(u->parts.log, "Fatal error: the files no longer have this replica's old data. Exiting.");
    u->parts.persist->failed = true;
    u->old_data = OLD_DATA_GONE;
}

static void enter(struct uplink *u, enum old_data state) {
    enum old_data before = u->old_data;
    u->old_data = state;
    switch (state) {
    case OLD_DATA_SERVED:
        if (before == OLD_DATA_RELOADING) end_reload(u);
        break;
    case OLD_DATA_AWAITS_NEW: spool_snapshot(u); break;
    case OLD_DATA_SAVING: save(u); break;
    case OLD_DATA_POSTPONED:
        if (before == OLD_DATA_AWAITS_SAVE) save(u);
        uplink_drop(
            u, "The old data has to make room for the full sync, which begins again when that is saved.");
        break;
    case OLD_DATA_OVERFLOWING:
        log_warning(
            u->parts.log,
            "The master's data does not fit into maxdisk beside what is served, and no file "
            "has the old data. Memory grows beyond maxmemory until the full sync ends. Raise maxdisk");
        break;
    case OLD_DATA_IN_FILES:
    case OLD_DATA_GONE: drop(u); break;
    case OLD_DATA_RELOADING: begin_reload(u); break;
    case OLD_DATA_AWAITS_SAVE:
    case OLD_DATA_AWAITS_RETRY: break;
    }
    must(old_data_is_dropped(u->old_data) == u->parts.persist->data_dropped);
}

/* --- turns --- */

bool uplink_old_data_has_work(const struct uplink *u) {
    return u->state != UPLINK_NONE && next_state(u) != u->old_data;
}

void uplink_old_data_turn(struct uplink *u) {
    if (u->state == UPLINK_NONE) return;
    for (enum old_data next = next_state(u); next != u->old_data; next = next_state(u))
        enter(u, next);
}

void uplink_old_data_cron(struct uplink *u) {
    if (u->old_data == OLD_DATA_AWAITS_SAVE || u->old_data == OLD_DATA_SAVING) u->attempt.save_seconds++;
}

void uplink_adopt_data(struct uplink *u) {
    struct persist *p = u->parts.persist;
    must(u->old_data != OLD_DATA_RELOADING);
    if (p->data_dropped) p->data_dropped = p->loading = false;
    u->old_data = OLD_DATA_SERVED;
    u->parts.replaced(u->parts.owner);
    uplink_store_data(u);
}
