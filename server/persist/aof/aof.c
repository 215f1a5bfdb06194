/* See aof.h.
 *
 *      appendonly yes at the start:   LOADING ──► ON, published
 *      CONFIG SET appendonly yes:     OFF ──► ON, not published ──(rewrite, begun anew)──► published
 *      a sync failed, or a gap:       ON, published ──► ON, not published ──(the same)──► published
 *
 * Not published means that the files do not make up what is in memory. Once promises were made (the gate is
 * suspended then), writes are refused until they do; before, clients are served as without the file.
 * After a full sync, `appendfsync always` still holds: a primary's writes wait for the new files. */
#include "server/persist/aof/aof.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/keyspace/request/task.h"
#include "server/keyspace/request/unit.h"
#include "server/loop/loop.h"
#include "server/memory/budget/budget.h"
#include "server/persist/aof/aof_backup.h"
#include "server/persist/aof/aof_int.h"
#include "server/persist/aof/aof_load.h"
#include "server/persist/aof/aof_preload.h"
#include "server/persist/aof/aof_rdb.h"
#include "server/persist/persist.h"
#include <errno.h>
#include <limits.h>
#include <stdio.h>

#define FAILURES_MAX      3 /* automatic rewrites in a row, then they are limited */
#define LIMIT_MINUTES_MAX 60
#define MINUTE_US         60000000LL
#define STILL_US     60000000 /* a slow disk is waited for; one that stands still for so long is told of */
#define SLOWEST_DISK 32       /* bytes per µs */

/* --- options --- */

static const struct conf_choice policies[] = {{"everysec", JOURNAL_SYNC_EVERYSEC},
                                              {"always", JOURNAL_SYNC_ALWAYS},
                                              {"no", JOURNAL_SYNC_NEVER},
                                              {NULL, 0}};

static bool is_plain_name(const void *value, struct conf_error *err, const char *text) {
    const char *name = *(char *const *)value;
    return (name && !strchr(name, '/')) || conf_fail(err, "%s", text);
}
static bool file_name_ok(void *owner, const void *value, struct conf_error *err) {
    return is_plain_name(value, err, "appendfilename can't be a path, just a filename");
}
static bool folder_name_ok(void *owner, const void *value, struct conf_error *err) {
    return is_plain_name(value, err, "appenddirname can't be a path, just a dirname");
}
static bool backup_folder_name_ok(void *owner, const void *value, struct conf_error *err) {
    return is_plain_name(value, err, "backupdirname can't be a path, just a dirname");
}

static bool apply_policy(void *owner, struct conf_error *err) {
    aof_apply_policy(owner);
    return true;
}

static bool apply_gc(void *owner, struct conf_error *err) {
    struct aof *a = owner;
    if (a->conf.disable_auto_gc && a->keeper && *a->keeper->seconds) return conf_fail(err, AOF_KEEPER_ERROR);
    a->gc_wanted = a->parts.io && !a->conf.disable_auto_gc;
    return true;
}

#define FIELD struct aof_conf

static const struct conf_option options[] = {
    CONF_OPT_BOOL("appendonly", FIELD, appendonly, "no", .flags = CONF_DENY_LOADING,
                  .apply = aof_apply_appendonly),
    CONF_OPT_STRING("appendfilename", FIELD, file_name, "appendonly.aof", .flags = CONF_IMMUTABLE,
                    .validate = file_name_ok),
    CONF_OPT_STRING("appenddirname", FIELD, folder_name, "appendonlydir", .flags = CONF_IMMUTABLE,
                    .validate = folder_name_ok),
    CONF_OPT_ENUM("appendfsync", FIELD, fsync, policies, "everysec", .apply = apply_policy),
    CONF_OPT_BOOL("no-appendfsync-on-rewrite", FIELD, no_fsync_on_rewrite, "no", .apply = apply_policy),
    CONF_OPT_INT("auto-aof-rewrite-percentage", FIELD, rewrite_percentage, 0, INT_MAX, "100"),
    CONF_OPT_MEMORY("auto-aof-rewrite-min-size", FIELD, rewrite_min_size, 0, INT64_MAX, "64mb"),
    CONF_OPT_BOOL("aof-load-truncated", FIELD, load_truncated, "yes"),
    CONF_OPT_BOOL("aof-load-damaged", FIELD, load_damaged, "no"),
    CONF_OPT_BOOL("aof-use-rdb-preamble", FIELD, use_rdb_preamble, "yes"),
    CONF_OPT_BOOL("aof-timestamp-enabled", FIELD, timestamps, "no"),
    CONF_OPT_BOOL("aof-rewrite-incremental-fsync", FIELD, incremental_fsync, "yes"),
    CONF_OPT_BOOL("aof-disable-auto-gc", FIELD, disable_auto_gc, "no", .apply = apply_gc),
    CONF_OPT_STRING("backupdirname", FIELD, backup_folder_name, "backupdir", .apply = conf_only_at_start,
                    .validate = backup_folder_name_ok),
    CONF_OPT_INT("backup-sealed-ttl", FIELD, backup_sealed_ttl_s, 0, INT_MAX, "0"),
    CONF_OPT_STRING("preload-file", FIELD, preload_file, NULL, .apply = conf_only_at_start,
                    .validate = aof_preload_validate),
};

void aof_register_options(void *self, struct conf *conf) {
    struct aof *a = self;
    conf_register(conf, options, CONF_COUNT(options), &a->conf, a);
}

void aof_apply_policy(struct aof *a) {
    enum journal_policy policy = (enum journal_policy)a->conf.fsync;
    if (a->conf.no_fsync_on_rewrite && a->rewrite) policy = JOURNAL_SYNC_NEVER;
    if (a->parts.io) journal_set_policy(&a->journal, policy);
}

/* --- the sink --- */

static uint64_t append(void *owner, int db_index, const struct slice *argv, int argc) {
    struct aof *a = owner;
    int64_t time_s = a->conf.timestamps ? a->parts.keyspace->now_ms / 1000 : 0;
    return journal_append(&a->journal, db_index, argv, argc, time_s);
}

static uint64_t append_for_keeper(void *owner, int db_index, const struct slice *argv, int argc) {
    struct aof *a = owner;
    /* A PING message has no database, and begins no unit. */
    bool begins_unit = !a->journal.in_exec && (db_index >= 0 || argc == 1);
    if (begins_unit) a->keeper->before_record(a->keeper->owner);
    return append(a, db_index, argv, argc);
}

void aof_set_keeper(struct aof *a, const struct aof_keeper *keeper) {
    a->keeper = keeper;
    a->sink.append = keeper ? append_for_keeper : append;
}

void aof_listen(struct aof *a, bool on) {
    a->journaling = on;
    if (on) a->gap.is_open = false;
    unit_attach(a->parts.keyspace, SINK_FILE, &a->sink, on);
}

/* --- promises --- */

static struct commit_gate *gate_of(const struct aof *a) {
    return exec_commit_gate(a->parts.exec);
}

bool aof_is_sound(const struct aof *a) {
    return a->journal.state != JOURNAL_CLOSED && a->journal.state != JOURNAL_BROKEN;
}

static bool is_failing(const struct aof *a) {
    return a->journal.error != 0 || a->has_failed;
}

static void fail_replies(struct aof *a, const char *error) {
    commit_gate_suspend(gate_of(a), error);
    durability_advance(exec_durability(a->parts.exec), PROMISE_SYNCED, a->journal.appended);
}

/* Returns without a change while a failover is expected. */
static void fail_replies_as_not_durable(struct aof *a) {
    if (gate_of(a)->suspended || commit_gate_expects_failover(gate_of(a))) return;
    struct buf text = {0};
    buf_printf(&text, "%s, applied in memory, not durable", a->error);
    fail_replies(a, buf_cstr(&text));
    buf_deinit(&text);
}

/* A proxy asks the successor what has become of the writes that are UNCONFIRMED. */
static void fail_postponed_replies(struct aof *a) {
    if (!gate_of(a)->suspended && a->parts.keyspace->follows)
        fail_replies(a, "UNCONFIRMED this server is no primary any more: the write may be lost, or survive");
    else
        fail_replies_as_not_durable(a);
}

void aof_suspend(struct aof *a, const char *what, int error) {
    snprintf(a->error, sizeof(a->error), "MISCONF Errors writing to the AOF file: %s", strerror(error));
    if (a->stats.last_write_ok)
        log_warning(a->parts.log, "Error %s the append only file: %s", what, strerror(error));
    a->stats.last_write_ok = false;
    if (a->state == AOF_ON && a->new_base == BASE_OWED) a->new_base = BASE_FAILED;
    a->has_failed = gate_of(a)->promised;
    if (a->has_failed) fail_replies_as_not_durable(a);
}

static void resume(struct aof *a) {
    if (!a->stats.last_write_ok) log_warning(a->parts.log, "The append only file can be written again");
    a->stats.last_write_ok = true;
    a->has_failed = false;
    commit_gate_resume(gate_of(a));
    commit_gate_advance(gate_of(a), journal_safe(&a->journal));
}

/* Snapshots go on alone: from now on they are later than the files. */
void aof_unpublish(struct aof *a) {
    struct origin *origin = &a->parts.persist->origin;
    if (a->published) origin->era++;
    a->published = origin->journaled = false;
}

void aof_promise(struct aof *a) {
    if (!aof_is_sound(a) || a->state != AOF_ON || a->gap.is_open) return;
    a->published = a->parts.persist->origin.journaled = true;
    a->new_base = BASE_NOT_OWED;
    commit_gate_promise(gate_of(a), true);
    if (a->journal.error == 0) resume(a);
}

static void on_moved(void *owner) {
    struct aof *a = owner;
    if (a->published) commit_gate_advance(gate_of(a), journal_safe(&a->journal));
}

static void on_awaited(void *journal) {
    journal_note_wait(journal);
}

static void on_failed(void *owner, int error, bool broken) {
    struct aof *a = owner;
    if (error == ESTALE) {
        aof_is_lost(a);
        return;
    }
    aof_suspend(a, broken ? "syncing" : "writing to", error);
    if (!broken) aof_rewrite_meets_failure(a);
    if (!broken) return;
    log_warning(a->parts.log,
                "The increment of the append only file cannot be trusted any more: a new base and "
                "increment will be made from memory");
    aof_unpublish(a);
    aof_rewrite_abort(a, "the increment cannot be trusted any more");
}

static void on_recovered(void *owner) {
    struct aof *a = owner;
    if (a->published) resume(a);
}

static void tell_point(void *owner, struct stream_point *out) {
    const struct aof *a = owner;
    const struct persist *p = a->parts.persist;
    /* The last group of the old files must not claim the position of a sync's data. */
    if (a->state == AOF_STOPPING && a->new_base == BASE_OWED) return;
    if (a->gap.is_open)
        *out = a->gap.point;
    else if (p->tell_point)
        p->tell_point(p->stream, out);
}

static void on_sealed(void *owner) {
    aof_rewrite_sealed(owner);
}
static void on_rotated(void *owner) {
    aof_rewrite_rotated(owner);
}

/* --- too much waits for the disk ---
 *
 *      unwritten > AOF_UNWRITTEN_MAX ──► writes wait (the hold) ──(the disk stands still)──► writes are refused
 *
 * A single large value is enough for the first, and a disk that works has it written soon. */

static bool is_behind(const struct aof *a) {
    return a->state == AOF_ON && !is_failing(a) && journal_unwritten(&a->journal) > AOF_UNWRITTEN_MAX;
}

/* When the disk is taken to stand still, if nothing is written until then. */
static int64_t still_from_us(const struct aof *a) {
    int64_t since_us = a->behind_us > a->journal.landed_us ? a->behind_us : a->journal.landed_us;
    return since_us + STILL_US + (int64_t)journal_unwritten(&a->journal) / SLOWEST_DISK;
}

static bool stands_still(const struct aof *a) {
    return a->behind_us && io_now_us(a->parts.io) >= still_from_us(a);
}

static void on_still(struct io_timer *timer) {} /* the turn that it brings lets those go who wait */

static void look_at_backlog(struct aof *a) {
    if (!is_behind(a)) {
        a->behind_us = 0;
        io_timer_cancel(a->parts.io, &a->still);
        return;
    }
    if (a->behind_us == 0) a->behind_us = io_now_us(a->parts.io);
    if (!stands_still(a)) io_timer_set(a->parts.io, &a->still, still_from_us(a));
}

static bool owes_base(const struct aof *a) {
    return unlikely(a->new_base != BASE_NOT_OWED) && a->conf.fsync == JOURNAL_SYNC_ALWAYS;
}

static bool aof_awaits_base(const struct aof *a) {
    return owes_base(a) && a->new_base == BASE_OWED;
}

static bool base_has_failed(const struct aof *a) {
    return owes_base(a) && !aof_awaits_base(a) && !a->parts.keyspace->follows;
}

static bool hold_is_active(void *owner) {
    const struct aof *a = owner;
    return (is_behind(a) && !stands_still(a)) || (aof_awaits_base(a) && !a->parts.keyspace->follows) ||
           (unlikely(a->backup != NULL) && aof_backup_is_behind(a->backup));
}

/* Backpressure may let scripts and writes without keys pass, but a promise may not. */
static struct exec_verdict hold_check(void *owner, struct call *call) {
    const struct aof *a = owner;
    if (!aof_awaits_base(a) || a->parts.keyspace->follows) return exec_hold_writes(owner, call);
    return exec_hold_possible_writes(call);
}

/* --- the gate: no writes while they cannot be kept --- */

static bool gate_active(void *owner) {
    const struct aof *a = owner;
    return a->state == AOF_ON && (is_failing(a) || base_has_failed(a) || (is_behind(a) && stands_still(a)));
}

/* On a replica, a proxy's write must get the read-only error, so that the proxy sends it to the new
 * primary. */
static bool is_left_to_failover(const struct aof *a, const struct call *call) {
    if (!a->parts.keyspace->follows) return commit_gate_expects_failover(gate_of(a));
    return call->session->flags & SESSION_PROXY && exec_hook_is_active(a->parts.exec, HOOK_READ_ONLY_REPLICA);
}

static struct exec_verdict gate_check(void *owner, struct call *call) {
    struct aof *a = owner;
    if (!(call->command_flags & COMMAND_WRITE) && call->spec->id != CMD_PING) return EXEC_PASS;
    if (call->spec->id != CMD_PING && is_left_to_failover(a, call)) return EXEC_PASS;
    if (is_failing(a)) return exec_refusal(a->error);
    if (base_has_failed(a))
        return exec_refusal("MISCONF The AOF could not be rewritten after the full sync. See the log");
    return exec_refusal("MISCONF The disk of the AOF file stands still, and too much waits for it");
}

/* --- life --- */

void aof_init(struct aof *a, const struct aof_parts *parts) {
    a->parts = *parts;
    a->fd = -1;
    parts->persist->increment_path = &a->watch.path;
    parts->persist->checkpoint = aof_checkpoint_make;
    parts->persist->aof = a;
    a->stats = (struct aof_stats){.last_rewrite_ok = true, .last_write_ok = true, .last_rewrite_s = -1};
    a->events = (struct journal_events){.owner = a,
                                        .moved = on_moved,
                                        .failed = on_failed,
                                        .recovered = on_recovered,
                                        .in_place = aof_in_place,
                                        .sealed = on_sealed,
                                        .rotated = on_rotated,
                                        .point = tell_point};
    a->sink = (struct journal_sink){a, append};
    aof_place_init(&a->place, parts->io, *parts->dir ? *parts->dir : ".", a->conf.folder_name,
                   a->conf.file_name);
    journal_init(&a->journal, parts->io, &a->events, 0);
    aof_apply_policy(a);
    gate_of(a)->awaited = on_awaited;
    gate_of(a)->journal = &a->journal;
    exec_add_hook(parts->exec, &(struct exec_hook){HOOK_AOF_FAILING, a, gate_active, .admit = gate_check});
    exec_add_hook(parts->exec,
                  &(struct exec_hook){HOOK_AOF_BACKPRESSURE, a, hold_is_active, .admit = hold_check});
    io_timer_init(&a->still, on_still);
}

/* Room that was not used goes. If that fails, readers pass over it. */
static void close_increment(struct io *io, int fd, int64_t size) {
    if (io_disk_size(io, fd) > size) io_disk_truncate(io, fd, size);
    io_disk_close(io, fd);
}

void aof_let_go(struct aof *a) {
    io_lockfile_release(&a->lock);
}

void aof_update_lock_holder(struct aof *a) {
    io_lockfile_set_holder(&a->lock, buf_cstr(&a->parts.persist->locks.self));
}

bool aof_lock(struct aof *a, struct buf *why) {
    const struct aof_place *p = &a->place;
    if (file_locks_holds(&a->lock, p->folder, p->prefix)) return true;
    io_lockfile_release(&a->lock);
    aof_folder_make(p); /* where it cannot be, nobody else writes */
    return file_locks_acquire(&a->parts.persist->locks, &a->lock, p->folder, p->prefix, why);
}

void aof_deinit(struct aof *a) {
    if (a->parts.io == NULL) return;
    aof_let_go(a);
    aof_adoption_free(a);
    if (a->load) aof_load_destroy(&a->load);
    aof_preload_close(a);
    aof_backup_destroy(&a->backup);
    must(a->rewrite == NULL);
    aof_listen(a, false);
    if (a->fd >= 0) close_increment(a->parts.io, a->fd, a->journal.size);
    io_timer_cancel(a->parts.io, &a->still);
    aof_watch_end(a);
    journal_deinit(&a->journal);
    aof_manifest_deinit(&a->manifest);
    aof_place_deinit(&a->place);
}

void aof_manifest_take(struct aof *a, struct aof_manifest *next) {
    aof_manifest_deinit(&a->manifest);
    a->manifest = *next;
    *next = (struct aof_manifest){0};
}

struct closing {
    struct io_job job;
    int fd;
    int64_t size;
};

static void close_work(struct io_job *job) {
    struct closing *c = LIST_OWNER(job, struct closing, job);
    close_increment(job->io, c->fd, c->size);
}
static void close_done(struct io_job *job) {
    mem_free_sized(LIST_OWNER(job, struct closing, job), sizeof(struct closing));
}

void aof_replace_file(struct aof *a, int fd) {
    if (a->fd >= 0) {
        struct closing *c = mem_zalloc(sizeof(*c));
        c->fd = a->fd;
        c->size = a->journal.size;
        io_job_submit(a->parts.io, &c->job, IO_LANE_DISK, close_work, close_done);
    }
    a->fd = fd;
}

/* --- starting --- */

bool aof_lock_at_start(struct aof *a) {
    struct buf why = {0};
    bool ok = aof_lock(a, &why);
    if (!ok)
        log_warning(
            a->parts.log,
            "Fatal error: %s. Give this one a `dir`, an `appenddirname` or an `appendfilename` of its own.",
            buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

/* A base and an increment where they are missing; the increment is opened. */
static int open_increment(struct aof *a, int64_t *size) {
    struct aof_place *p = &a->place;
    struct aof_manifest next;
    int error = aof_folder_make(p), fd = -1;
    if (error < 0) return error;
    aof_manifest_copy(&next, &a->manifest);
    bool fresh = next.base.name == NULL && next.incr_count == 0;
    if (fresh) {
        struct buf content = {0};
        const struct origin *origin = &a->parts.persist->origin;
        if (a->conf.use_rdb_preamble)
            aof_rdb_put_empty(&content, origin, io_wall_us(p->io) / 1000000);
        else
            origin_put_line(origin, &content);
        fd = aof_file_create(p, aof_manifest_new_base(&next, p->prefix, a->conf.use_rdb_preamble),
                             buf_slice(&content));
        error = fd < 0 ? fd : io_disk_close(p->io, fd);
        if (error == 0) a->stats.base_size = (int64_t)content.len;
        buf_deinit(&content);
    }
    bool changed = next.incr_count == 0;
    if (a->keeper == NULL) aof_manifest_release_all(&next);
    *size = 0;
    if (error == 0 && changed)
        fd = error = aof_file_create(p, aof_manifest_new_incr(&next, p->prefix), (struct slice){NULL, 0});
    else if (error == 0)
        fd = error = aof_file_open(p, aof_manifest_last(&next), size);
    if (error >= 0 && io_disk_size(p->io, fd) > *size) error = io_disk_truncate(p->io, fd, *size);
    if (error >= 0 && *size)
        error = io_disk_sync(p->io, fd, true); /* what a killed process left is promised, too */
    if (error >= 0 && (changed || next.since_s != a->manifest.since_s)) error = aof_manifest_store(p, &next);
    if (error >= 0 && !a->conf.disable_auto_gc && next.obsolete_count) {
        aof_obsolete_delete(p, &next);
        aof_manifest_forget_obsolete(&next);
        error = aof_manifest_store(p, &next);
    }
    if (error >= 0)
        aof_manifest_take(a, &next);
    else
        aof_manifest_deinit(&next);
    return error < 0 ? error : fd;
}

static int64_t older_bytes(struct aof *a) {
    int64_t bytes = a->stats.base_size;
    for (int i = 0; i + 1 < a->manifest.incr_count; i++) {
        int64_t size;
        int fd = aof_file_open(&a->place, a->manifest.incrs[i].name, &size);
        if (fd < 0) continue;
        io_disk_close(a->parts.io, fd);
        a->manifest.incrs[i].bytes = size;
        bytes += size;
    }
    return bytes;
}

void aof_open_journal(struct aof *a, int64_t size) {
    char *path = aof_path(a->place.folder, aof_manifest_last(&a->manifest));
    journal_open(&a->journal, a->fd, path, size);
    aof_watch_begin(a, path);
    mem_free(path);
}

/* What was loaded is what there is: the journal goes on behind it. */
static bool go_on(struct aof *a, uint64_t position) {
    int64_t size;
    int fd = open_increment(a, &size);
    if (fd < 0) {
        log_warning(a->parts.log, "Can't open the append-only file in %s: %s", a->place.folder,
                    strerror(-fd));
        return false;
    }
    aof_replace_file(a, fd);
    a->older_bytes = older_bytes(a);
    a->stats.rewrite_base_size = a->stats.base_size; /* or each restart would put the next rewrite off */
    journal_deinit(&a->journal);
    journal_init(&a->journal, a->parts.io, &a->events, position);
    a->journal.policy = JOURNAL_SYNC_NEVER;
    aof_apply_policy(a);
    a->parts.keyspace->unit.journal_position = position;
    gate_of(a)->last = position;
    aof_open_journal(a, size);
    a->state = AOF_ON;
    aof_listen(a, true);
    aof_promise(a);
    return true;
}

static bool go_on_again(struct aof *a) {
    a->state = a->was_on ? AOF_ON : AOF_OFF;
    if (!a->was_on) return true;
    if (a->published) {
        int64_t size = io_disk_size(a->parts.io, a->fd);
        if (size < 0) return false;
        aof_open_journal(a, size); /* for which all of it is durable */
    }
    aof_listen(a, true);
    return true;
}

/* The snapshot is as it was, and no manifest names its other name. */
static void forget_adopted(struct aof *a) {
    char *path = aof_path(a->place.folder, a->manifest.base.name);
    io_disk_unlink(a->parts.io, path);
    mem_free(path);
}

static void loaded(struct aof *a, enum aof_load_state state) {
    uint64_t position = aof_load_position(a->load), commands = aof_load_commands(a->load);
    double took_s = (double)(io_now_us(a->parts.io) - a->parts.loading->began_us) / 1e6;
    if (a->preload == NULL) aof_load_point(a->load, &a->parts.persist->loaded);
    aof_load_destroy(&a->load);
    loading_end(a->parts.loading, a->parts.keyspace);
    bool ok = state == AOF_LOAD_DONE;
    if (ok)
        log_notice(a->parts.log, "DB loaded from append only file: %.3f seconds, %llu commands", took_s,
                   (unsigned long long)commands);
    if (ok) ok = a->reloading ? go_on_again(a) : go_on(a, position);
    if (ok) aof_meet_snapshot(a);
    if (ok && a->strange && !a->aside && !a->preload)
        a->aside = aof_manifest_set_aside(&a->place, a->parts.log) == 0;
    if (state == AOF_LOAD_FAILED && a->adopted) forget_adopted(a);
    a->adopted = false;
    a->parts.keyspace->dirty = 0;
    if (ok && a->preload && !a->conf.appendonly) persist_save_soon(a->parts.persist);
    aof_preload_close(a);
    if (!ok) a->state = AOF_FAILED;
    a->reloading = false;
}

/* What was journaled before DEBUG LOADAOF must be in the file; then everything in memory goes. */
static bool begin_reload(struct aof *a) {
    if (a->rewrite || a->walking || journal_busy(&a->journal)) return false;
    if (a->published && aof_is_sound(a) && journal_unwritten(&a->journal)) return false;
    aof_listen(a, false);
    struct keyspace *ks = a->parts.keyspace;
    bool durable = !a->was_on || !a->published || io_disk_sync(a->parts.io, a->fd, true) == 0;
    if (durable) {
        journal_anew(&a->journal); /* it has nothing to sync, nor to write, while the file is read */
        aof_load_drop_data(ks);
        a->strange = a->aside = false; /* all that the files hold is loaded */
        a->load = aof_load_create(a, &a->place, &a->manifest);
    }
    if (a->load == NULL) {
        loading_end(a->parts.loading, ks);
        a->reloading = false;
        a->state = AOF_FAILED;
    }
    return a->load;
}

bool aof_load_some(struct aof *a) {
    if (a->adoption) {
        aof_adoption_step(a);
        if (a->load == NULL) return false;
    }
    if (a->load == NULL && !begin_reload(a)) return false;
    /* With DEBUG LOADAOF there may be replicas, which have had these commands already. */
    struct keyspace *ks = a->parts.keyspace;
    struct sink_list streams = unit_suspend_sinks(ks, SINK_STREAM);
    enum aof_load_state state = aof_load_step(a->load);
    unit_resume_sinks(ks, SINK_STREAM, streams);
    if (state == AOF_LOAD_DONE && a->preload) state = aof_preload_install(a);
    if (state == AOF_LOAD_MORE) return true;
    if (state != AOF_LOAD_WAITS) loaded(a, state);
    return false;
}

void aof_load_again(struct aof *a) {
    a->reloading = true;
    a->was_on = a->state == AOF_ON;
    a->state = AOF_LOADING;
    loading_begin(a->parts.loading, a->parts.keyspace, 0, io_now_us(a->parts.io));
}

/* --- DEBUG LOADAOF --- */

static bool reload_step(struct task *task, struct keyspace *ks) {
    struct aof *a = LIST_OWNER(task, struct aof, reload_task);
    if (a->reloading) return false;
    if (a->state == AOF_FAILED)
        resp_error(&task->session->reply, "ERR Error trying to load the AOF files, check server logs.");
    else
        resp_ok(&task->session->reply);
    return true;
}

static void reload_cancel(struct task *task, struct keyspace *ks) {}

void aof_reload(struct aof *a, struct call *call) {
    if (call->flags & CALL_IN_EXEC) {
        resp_error(call->reply, "ERR DEBUG LOADAOF must come last, in a transaction without scripts");
        return;
    }
    if (a->reloading || a->parts.persist->data_dropped || (a->state != AOF_ON && a->state != AOF_OFF)) {
        resp_error(call->reply, "ERR loading is under way already");
        return;
    }
    aof_load_again(a);
    a->reload_task = (struct task){.step = reload_step, .cancel = reload_cancel, .has_effects = true};
    task_start(call->keyspace, &a->reload_task, call->session);
}

/* --- turning it on and off --- */

static bool may_turn_on(const struct aof *a) {
    return a->state == AOF_OFF && a->rewrite == NULL;
}

/* For a command that makes files. While this server had no lock, anything may have happened to the folder. */
static bool take_folder(struct aof *a, struct conf_error *err) {
    struct buf why = {0};
    if (a->state == AOF_OFF && !aof_follow_dir(a, err)) return false;
    bool was_unused = may_turn_on(a) && !a->deletion;
    bool is_locked = aof_lock(a, &why) || conf_fail(err, "%s", buf_cstr(&why));
    if (is_locked && was_unused) aof_meet_folder(a);
    buf_deinit(&why);
    return is_locked;
}

static void turn_on(struct aof *a) {
    a->on_wanted = false;
    a->state = AOF_ON;
    aof_unpublish(a);
    a->rewrite_wanted = false; /* the first base is one */
    a->rewrite_retry_us = 0;
    journal_anew(&a->journal);
    aof_listen(a, true);
}

void aof_begin_anew(struct aof *a) {
    aof_backup_fail(a->backup, "all data was replaced");
    if (a->state != AOF_ON) return;
    aof_rewrite_abort(a, "all data was replaced");
    aof_listen(a, false); /* what is written now belongs to no file that there is */
    a->state = AOF_STOPPING;
    a->on_wanted = true;
    a->new_base = BASE_OWED;
}

bool aof_apply_appendonly(void *owner, struct conf_error *err) {
    struct aof *a = owner;
    if (a->parts.io == NULL) return true;
    if (!a->conf.appendonly && a->keeper && *a->keeper->seconds) return conf_fail(err, AOF_KEEPER_ERROR);
    a->on_wanted = false;
    if (!a->conf.appendonly) a->new_base = BASE_NOT_OWED;
    if (a->conf.appendonly == (a->state == AOF_ON)) return true;
    if (!a->conf.appendonly && exec_durability(a->parts.exec)->active >> PROMISE_SYNCED & 1)
        return conf_fail(err,
                         "keys are promised to be on disk (promise … synced), which needs appendonly yes");
    if (a->state == AOF_LOADING) return conf_fail(err, "the append only file is being loaded");
    if (a->conf.appendonly) {
        if (a->state == AOF_FAILED) return conf_fail(err, "Unable to turn on AOF: it could not be loaded");
        if (!take_folder(a, err)) return false;
        if (a->rewrite) aof_rewrite_abort(a, "appendonly was turned on, which begins with one of its own");
        a->on_wanted = true; /* as soon as what was begun before has ended */
        if (!may_turn_on(a) || a->parts.keyspace->walk || a->parts.keyspace->unit.in_exec)
            log_notice(a->parts.log, "AOF background was scheduled: the first rewrite waits for other work.");
        if (may_turn_on(a)) turn_on(a);
        return true;
    }
    if (a->state == AOF_OFF || a->state == AOF_STOPPING) return true;
    if (a->rewrite) log_notice(a->parts.log, "Aborting the running AOF rewrite: appendonly is off");
    aof_rewrite_abort(a, "appendonly was turned off");
    a->state = AOF_STOPPING;
    a->rewrite_wanted = false;
    return true;
}

/* Everything that was promised is written and synced; then nothing is promised any more. True: closed. */
static bool close_up(struct aof *a) {
    struct journal *j = &a->journal;
    if (a->rewrite || a->walking) return false;
    bool keeps = a->published && aof_is_sound(a) && j->error == 0;
    if (keeps && (j->open.len || j->flight.len || j->written != j->synced)) {
        journal_set_policy(j, JOURNAL_SYNC_ALWAYS);
        return false;
    }
    if (journal_busy(j)) return false;
    struct origin *origin = &a->parts.persist->origin;
    uint64_t next_era = origin_next_era(origin, a->older_bytes + j->size);
    journal_close(j);
    aof_watch_end(a);
    aof_replace_file(a, -1);
    aof_apply_policy(a);
    commit_gate_promise(gate_of(a), false);
    a->has_failed = false;
    aof_unpublish(a);
    if (keeps && !a->on_wanted && !a->strange) origin->era = next_era;
    a->stats.last_write_ok = true;
    a->state = AOF_OFF;
    if (!a->on_wanted) aof_let_go(a);
    return true;
}

/* --- in each turn --- */

/* It was turned on, and the rewrite that makes its first base has not begun: that base is going to hold what
 * was appended. */
static bool waits_for_base(const struct aof *a) {
    return a->state == AOF_ON && a->journal.state == JOURNAL_CLOSED && !aof_rewrite_has_increment(a);
}

/* Automatic rewrites that fail again and again are tried less and less often. */
static bool is_limited(struct aof *a) {
    if (a->stats.rewrite_failures < FAILURES_MAX) return false;
    unsigned more = (unsigned)(a->stats.rewrite_failures - FAILURES_MAX);
    int minutes = more < 6 ? 1 << more : LIMIT_MINUTES_MAX;
    if (minutes > LIMIT_MINUTES_MAX) minutes = LIMIT_MINUTES_MAX;
    int64_t until_us = a->rewrite_failed_us + minutes * MINUTE_US;
    if (io_now_us(a->parts.io) >= until_us) return false;
    if (!a->rewrite_limit_told)
        log_warning(a->parts.log,
                    "Background AOF rewrite has repeatedly failed and triggered the limit, will retry in %d "
                    "minutes",
                    minutes);
    a->rewrite_limit_told = true;
    return true;
}

static bool has_grown(const struct aof *a) {
    int percentage = a->conf.rewrite_percentage;
    int64_t size = a->older_bytes + a->journal.size,
            base = a->stats.rewrite_base_size ? a->stats.rewrite_base_size : 1;
    if (a->parts.persist->is_restoring) return false; /* a base of half the data could fill the disk */
    if (percentage == 0 || a->rewrite || size < (int64_t)a->conf.rewrite_min_size || !a->published)
        return false;
    return (size - base) / (base / 100 + 1) >= percentage && size > base;
}

bool aof_or_snapshot_exists(const struct aof *a) {
    const struct persist *p = a->parts.persist;
    if (a->conf.appendonly) return a->published;
    return p->conf.save.count > 0 && p->known.number != 0;
}

bool aof_has_all_writes(const struct aof *a) {
    return a->state == AOF_ON && a->published && aof_is_sound(a) && !is_failing(a);
}

/* A stream that has not begun leaves the files their own position: they may be another server's. */
bool aof_keeps_own_point(struct aof *a) {
    struct stream_point now = {0};
    tell_point(a, &now);
    return now.id[0] && now.offset == 0 && a->parts.keyspace->follows && a->parts.persist->loaded.id[0] == 0;
}

void aof_note_point(struct aof *a) {
    if (aof_keeps_own_point(a)) return;
    if (a->state == AOF_ON && a->published && aof_is_sound(a)) journal_tell_point(&a->journal);
}

void aof_turn(struct aof *a) {
    if (unlikely(a->backup != NULL)) aof_backup_turn(a);
    if (unlikely(a->gc_wanted)) aof_obsolete_turn(a);
    if (likely(a->state == AOF_OFF && !a->rewrite_wanted && !a->rewrite && !a->on_wanted)) return;
    if (waits_for_base(a)) journal_anew(&a->journal);
    /* Only here, between units: a transaction that turns it off is journaled whole. */
    if (unlikely(a->state == AOF_STOPPING) && a->journaling) aof_listen(a, false);
    a->journal.may_batch = a->has_uplink && a->state == AOF_ON && a->conf.fsync != JOURNAL_SYNC_ALWAYS;
    journal_turn(&a->journal);
    if (unlikely(a->behind_us || is_behind(a))) look_at_backlog(a);
    if (a->state == AOF_ON && (a->parts.keyspace->follows || a->gap.is_open)) aof_gap_turn(a);
    if (unlikely(a->has_failed)) fail_postponed_replies(a);
    if (a->state == AOF_STOPPING) close_up(a);
    if (unlikely(a->on_wanted) && may_turn_on(a)) turn_on(a);
    if (a->state == AOF_ON && unlikely(has_grown(a)) && !a->rewrite_wanted && !is_limited(a)) {
        log_notice(a->parts.log, "Starting automatic rewriting of AOF on %d%% growth",
                   a->conf.rewrite_percentage);
        a->rewrite_wanted = true;
    }
    aof_rewrite_turn(a);
}

bool aof_stop(void *self) {
    struct aof *a = self;
    if (a->parts.io == NULL) return true;
    aof_backup_fail(a->backup, "the server ends");
    if (a->backup) aof_backup_turn(a);
    if (aof_backup_is_busy(a->backup) || (a->preload && a->preload->has_job)) return false;
    if (a->adoption) return aof_adoption_is_idle(a);
    if (a->load && a->state == AOF_LOADING) return aof_load_is_idle(a->load);
    a->on_wanted = false;
    if (a->state == AOF_ON) {
        aof_rewrite_abort(a, "the server ends");
        a->rewrite_wanted = false;
        aof_note_point(a); /* PING and GETACK may have advanced the stream since the last write */
        a->state = AOF_STOPPING;
        log_notice(a->parts.log, "Calling fsync() on the AOF file.");
    }
    aof_turn(a);
    return a->state != AOF_STOPPING && !a->rewrite && !a->deletion;
}

/* What is only in memory would be lost: there is no first base yet, a sync failed, or the disk is full. */
const char *aof_shutdown_obstacle(const struct aof *a) {
    if (a->state != AOF_ON || a->parts.persist->data_dropped) return NULL;
    return !a->published ? "Writing initial AOF" : is_failing(a) ? "The AOF cannot be written" : NULL;
}

const char *aof_before_shutdown(struct aof *a, bool forced) {
    const char *missing = aof_shutdown_obstacle(a);
    if (missing && !forced) {
        log_warning(a->parts.log, "%s, can't exit", missing);
        return "ERR Errors trying to SHUTDOWN. Check logs.";
    }
    if (missing) log_warning(a->parts.log, "%s. Exit anyway.", missing);
    if (a->rewrite) log_warning(a->parts.log, "There is a rewrite of the AOF under way. Ending it!");
    a->rewrite_wanted = false;
    aof_rewrite_abort(a, "the server is asked to shut down");
    return NULL;
}

/* --- BGREWRITEAOF --- */

static void cmd_bgrewriteaof(struct call *call) {
    struct aof *a = call->module;
    if (a->rewrite && !aof_rewrite_is_aborted(a)) {
        resp_error(call->reply, "ERR Background append only file rewriting already in progress");
        return;
    }
    struct conf_error err;
    if (!take_folder(a, &err)) {
        resp_errorf(call->reply, "ERR %s", err.text);
        return;
    }
    bool now = call->keyspace->walk == NULL && !(call->flags & CALL_IN_EXEC);
    a->rewrite_wanted = true;
    a->rewrite_retry_us = 0;
    resp_simple(call->reply, now ? "Background append only file rewriting started"
                                 : "Background append only file rewriting scheduled");
}

/* WAITAOF tells when the sync has ended. A first rewrite ends with a sync of its own. */
static void cmd_transfer_sync(struct call *call) {
    struct aof *a = call->module;
    if (a->state == AOF_ON && a->published) journal_ask_sync(&a->journal, a->journal.appended);
    resp_ok(call->reply);
}

const struct command_binding aof_bindings[] = {
    {CMD_BGREWRITEAOF, cmd_bgrewriteaof}, {CMD_TRANSFER_SYNC, cmd_transfer_sync}, COMMAND_BINDINGS_END};

/* --- the module --- */

static void bind_commands(void *self, struct exec *exec) {
    exec_bind(exec, aof_bindings, self);
    exec_bind(exec, aof_backup_bindings, self);
}

static void note_buffers(void *self, struct loop *loop) {
    struct aof *a = self;
    budget_book(a->parts.keyspace->budget, ACCOUNT_BUFFERS, &a->booked_bytes,
                journal_memory(&a->journal) + aof_backup_memory(a->backup));
}

static void write_beside_script(void *self, struct loop *loop) {
    struct aof *a = self;
    if (!a->journal.in_exec) journal_turn(&a->journal);
}

/* The clock is read only while there is an append-only file. */
static void timed_turn(void *self, struct loop *loop) {
    struct aof *a = self;
    bool timed = a->state != AOF_OFF;
    int64_t start_us = timed ? loop_clock_us(loop) : 0;
    aof_turn(a);
    if (timed) loop->stats.aof_usec_total += (uint64_t)(loop_clock_us(loop) - start_us);
}

static void trim_buffers(void *self, struct loop *loop) {
    journal_trim(&((struct aof *)self)->journal);
}

static bool needs_ticks(void *self) {
    const struct aof *a = self;
    return a->backup && (aof_backup_is_busy(a->backup) || a->conf.backup_sealed_ttl_s);
}

const struct module aof_module = {
    .options = aof_register_options,
    .bind = bind_commands,
    .info = aof_register_info,
    .needs_ticks = needs_ticks,
    .step = {[STAGE_BEGIN] = note_buffers,
             [STAGE_BESIDE_SCRIPT] = write_beside_script,
             [STAGE_BACKGROUND] = timed_turn,
             [STAGE_TICK] = trim_buffers},
    .stop = aof_stop,
    .stop_phase = STOP_FILES,
};
