/* A full sync loads the new data beside the old. If both do not fit, the old data moves to the files:
 *
 *      served ─► saved ─► dropped ─┬─ the sync succeeds ─► replaced
 *        ▲                         └─ the sync fails ────► loaded from the files ─┐
 *        └────────────────────────────────────────────────────────────────────────┘
 *
 * The stream keeps its id and offset meanwhile. If the files are older than that, the data stays dropped
 * until a sync succeeds, because only a start can go back in the stream. */
#include "common/record/record.h"
#include "common/service/limits.h"
#include "server/keyspace/disk/room.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/keys.h"
#include "server/repl/replica/uplink_int.h"
#include <sys/param.h>

#define SAVE_SECONDS_MAX 5 /* for which a save may hold up the primary's snapshot */

/* --- room for both --- */

/* The first call of a sync asks whether `incoming` bytes will fit, of which a disk takes what exceeds
 * maxmemory. Later calls watch the memory as it fills. */
static bool machine_has_room(struct uplink *u, uint64_t incoming) {
    const struct keyspace *ks = u->parts.keyspace;
    uint64_t here = (uint64_t)ks->account->used;
    if (u->memory_max) return here <= u->memory_max;
    uint64_t total = limits_memory_bytes(u->parts.io);
    u->memory_max = total - total / 16;
    return (ks->disk ? MIN(here + incoming, (uint64_t)ks->disk_limit) : here + incoming) <= u->memory_max;
}

/* Two copies of what cannot go to disk may exceed maxmemory, as all data does without a disk. */
static bool disk_overflows(const struct keyspace *ks) {
    return disk_is_exhausted(ks) && ks->disk->is_full;
}

/* Within a site, less than half of the primary's data arrives. Between sites it may be more, and values may
 * be unable to go to a disk, so there the memory is watched. */
bool uplink_difference_fits(struct uplink *u) {
    const struct keyspace *ks = u->parts.keyspace;
    if (u->memory_checked) return true;
    u->memory_checked = !u->far.is_far && ks->disk == NULL;
    return !disk_overflows(ks) && machine_has_room(u, rdb_receiver_used_mem(u->transfer.receiver) / 2);
}

/* --- saving and dropping --- */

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
bool uplink_is_saving_old_data(const struct uplink *u) {
    const struct persist *p = u->parts.persist;
    return u->discarded.wanted || p->snapshot || p->wanted || u->parts.aof->rewrite;
}

/* A failed save is not repeated: the cause may be a damaged value, which only the sync repairs. */
static void save_old_data(struct uplink *u) {
    if (u->has_tried_saving) return;
    u->has_tried_saving = true;
    if (!u->parts.aof->conf.appendonly && !files_are_current(u)) persist_save_soon(u->parts.persist);
}

/* Otherwise the primary would end the sync unnoticed, and the drop would be in vain. A sync is postponed only
 * once, because saves that fail follow each other closely. */
void uplink_old_data_cron(struct uplink *u) {
    if (u->state != UPLINK_LOADING || !u->awaits_save || u->transfer.ended || u->is_postponed) return;
    if (++u->save_seconds < MIN(SAVE_SECONDS_MAX, u->parts.conf->timeout_s / 2)) return;
    save_old_data(u); /* the running save may be an older one, or that of discarded writes */
    u->is_postponed = u->retries_after_save = true;
    uplink_drop(u, "The old data has to make room for the full sync, which begins again when that is saved.");
}

static void drop_old_data(struct uplink *u) {
    const struct uplink_parts *parts = &u->parts;
    u->reload = files_are_current(u) ? RELOAD_POSSIBLE : RELOAD_NONE;
    aof_note_point(parts->aof);
    u->dropped_keys = keyspace_count(parts->keyspace);
    parts->persist->data_dropped = parts->persist->loading = true;
    u->far.complete_until_ms = 0;
    key_flush_all(parts->keyspace);
    state_clear(parts->keyspace);
    replicas_disconnect(parts->replicas);
}

static bool is_cache(const struct uplink *u) {
    const struct repl_membership *m = u->parts.membership;
    const struct record_group *group = repl_is_managed(m) ? m->group_of(m->owner) : NULL;
    return evict_takes_any_key(u->parts.keyspace) && !(group && record_election_acks(group));
}

/* Only a cache drops unsaved data while the machine has memory for both copies. */
static bool may_overflow_into_memory(const struct uplink *u, uint64_t incoming) {
    const struct keyspace *ks = u->parts.keyspace;
    return !files_are_current(u) && !is_cache(u) && (uint64_t)ks->account->used + incoming <= u->memory_max;
}

/* A replica with maxdisk cannot tell in advance which values can go to disk, so it checks again and again. */
void uplink_make_room(struct uplink *u) {
    const struct uplink_parts *parts = &u->parts;
    const struct keyspace *ks = parts->keyspace;
    uint64_t incoming = rdb_receiver_used_mem(u->transfer.receiver);
    if (u->memory_checked || rdb_receiver_keys(u->transfer.receiver) == 0) return;
    bool fits_machine = machine_has_room(u, incoming), flushes = parts->conf->load_mode == REPL_LOAD_FLUSH;
    u->memory_checked = ks->disk == NULL;
    bool fits = fits_machine && (u->exceeds_maxmemory || !disk_overflows(ks));
    if (keyspace_count(ks) == 0 || (fits && !flushes)) return;
    if (!uplink_is_saving_old_data(u)) save_old_data(u);
    if (uplink_is_saving_old_data(u)) {
        u->awaits_save = true;
        u->memory_checked = false;
        if (ks->disk == NULL) u->memory_max = 0;
        return;
    }
    if (flushes) {
        log_notice(parts->log,
                   "The old data is dropped before the new is loaded, as repl-diskless-load says");
    } else if (!fits_machine) {
        log_warning(
            parts->log,
            "The master's data (%llu MB) does not fit into memory beside what is served (%llu MB): the old "
            "data is dropped now, and clients wait for the new",
            (unsigned long long)(incoming >> 20), (unsigned long long)ks->account->used >> 20);
    } else if (may_overflow_into_memory(u, incoming)) {
        log_warning(
            parts->log,
            "The master's data does not fit into maxdisk beside what is served, and no file "
            "has the old data. Memory grows beyond maxmemory until the full sync ends. Raise maxdisk");
        u->exceeds_maxmemory = true;
        return;
    } else {
        log_warning(parts->log,
                    "The master's data does not fit into maxmemory and maxdisk beside what is served: "
                    "the old data is dropped now, and clients wait for the new");
    }
    drop_old_data(u);
}

/* --- after the sync --- */

void uplink_adopt_data(struct uplink *u) {
    struct persist *p = u->parts.persist;
    must(u->reload != RELOAD_RUNNING);
    if (p->data_dropped) p->data_dropped = p->loading = false;
    u->reload = RELOAD_NONE;
    u->parts.replaced(u->parts.owner);
}

/* The part of the new data that had arrived has to free its room first. */
bool uplink_reload_has_work(const struct uplink *u) {
    if (u->reload == RELOAD_RUNNING) return !u->parts.persist->loading;
    return u->reload == RELOAD_POSSIBLE && u->state != UPLINK_LOADING && u->state != UPLINK_NONE &&
           !reaper_pending(u->parts.keyspace->reaper);
}

static bool has_old_data_again(const struct uplink *u) {
    const struct persist *p = u->parts.persist;
    const struct aof *a = u->parts.aof;
    return !p->failed && (!a->conf.appendonly || (aof_has_all_writes(a) && !a->strange)) &&
           p->loaded.offset == u->parts.stream->applied &&
           keyspace_count(u->parts.keyspace) == u->dropped_keys;
}

void uplink_reload_turn(struct uplink *u) {
    struct persist *p = u->parts.persist;
    if (u->reload == RELOAD_POSSIBLE) {
        log_notice(u->parts.log,
                   "The full sync has failed, so this replica loads its old data from its files");
        u->reload = RELOAD_RUNNING;
        if (u->parts.aof->state == AOF_ON)
            aof_load_again(u->parts.aof);
        else
            persist_load_again(p);
    } else if (!has_old_data_again(u)) {
        log_warning(u->parts.log, "Fatal error: the files no longer have this replica's old data. Exiting.");
        p->failed = true;
    } else {
        u->reload = RELOAD_NONE;
        p->data_dropped = false;
        uplink_retry_now(u);
    }
}
