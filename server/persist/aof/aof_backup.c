/* A backup has a journal of its own, which begins at the instant of its snapshot. It shares no file with the
 * append-only file and no reply waits for it, so its failure costs nothing but the backup.
 *
 *      START ─► PENDING ─► SNAPSHOTTING ─► INCREMENTING ─ SEAL ─► SYNCING ─► PUBLISHING ─► SEALED
 *                  └────────────┴───────────────┴────────────────────┴───────────┴─► FAILED
 *
 * The manifest is written last, so a folder that has one is complete. Commands and callbacks only change the
 * state; the sink is attached and detached, and files are deleted, between units. */
#include "server/persist/aof/aof_backup.h"
#include "commands/command_ids.h"
#include "common/base/panic.h"
#include "server/commands/support/help.h"
#include "server/exec/connection_halt.h"
#include "server/keyspace/request/unit.h"
#include "server/keyspace/request/wait.h"
#include "server/persist/persist.h"
#include "server/persist/snapshot/snapshot.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#define UNWRITTEN_MAX (16 << 20)
#define BEHIND_MAX_US 10000000 /* for so long writes may wait for the backup's disk */

#define ERR_IN_PROGRESS "ERR A backup is already in progress. Use BACKUP SEAL or BACKUP ABORT"

enum state { PENDING, SNAPSHOTTING, INCREMENTING, SYNCING, PUBLISHING, SEALED, FAILED, CLEANING };
static const char *const state_names[] = {"pending",      "snapshotting", "incrementing", "incrementing",
                                          "incrementing", "sealed",       "failed",       "idle"};

struct aof_backup {
    struct aof *aof;
    enum state state;
    struct aof_place place;
    struct aof_manifest manifest;
    struct snapshot *snapshot;
    struct journal journal;
    struct journal_events events;
    struct journal_sink sink;
    struct io_job job;
    struct io_lockfile lock; /* of the folder, while it has files */
    int fd, job_error;       /* the increment is open until the manifest is written */
    bool has_job, has_files, was_primary;
    unsigned reloads; /* of persist, at the start */
    struct wait_queue sealers, deleters;
    int64_t started_s, sealed_s, sealed_us, behind_us;
    char error[256];
};

bool aof_backup_is_in_progress(const struct aof_backup *b) {
    return b && b->state < SEALED;
}

bool aof_backup_is_busy(const struct aof_backup *b) {
    return b && b->state != SEALED && b->has_files;
}

bool aof_backup_is_behind(const struct aof_backup *b) {
    return b && b->state < PUBLISHING && journal_unwritten(&b->journal) > UNWRITTEN_MAX;
}

size_t aof_backup_memory(const struct aof_backup *b) {
    return b ? journal_memory(&b->journal) : 0;
}

static void fail(struct aof_backup *b, const char *reason) {
    b->state = FAILED;
    snprintf(b->error, sizeof(b->error), "%s", reason);
    log_warning(b->aof->parts.log, "The backup in %s has failed: %s", b->place.folder, reason);
}

void aof_backup_fail(struct aof_backup *b, const char *reason) {
    if (b && b->state < PUBLISHING) fail(b, reason);
}

/* --- work for a helper --- */

static void close_increment(struct aof_backup *b) {
    if (b->fd >= 0) io_disk_close(b->place.io, b->fd);
    b->fd = -1;
}

static void publish_work(struct io_job *job) {
    struct aof_backup *b = LIST_OWNER(job, struct aof_backup, job);
    close_increment(b);
    char *base = aof_path(b->place.folder, b->manifest.base.name);
    b->job_error = io_disk_exists(job->io, base) ? 0 : -ENOENT;
    mem_free(base);
    if (b->job_error == 0)
        b->job_error = io_disk_sync_dir(job->io, b->place.root); /* the folder may be new */
    if (b->job_error == 0) b->job_error = aof_manifest_store(&b->place, &b->manifest);
}

static void publish_done(struct io_job *job) {
    struct aof_backup *b = LIST_OWNER(job, struct aof_backup, job);
    b->has_job = false;
    if (b->state == PUBLISHING && b->job_error) fail(b, strerror(-b->job_error));
    if (b->state != PUBLISHING) return;
    b->state = SEALED;
    b->sealed_s = io_wall_us(job->io) / 1000000;
    b->sealed_us = io_now_us(job->io);
    log_notice(b->aof->parts.log, "The backup in %s is sealed", b->place.folder);
    wait_answer_all(&b->sealers, NULL);
}

enum { FILES = 3 };

/* In the order in which they are finished. The caller frees it. */
static char *path_of(const struct aof_backup *b, int file) {
    const char *names[FILES] = {b->manifest.base.name, aof_manifest_last(&b->manifest), b->place.manifest};
    return aof_path(b->place.folder, names[file]);
}

static void delete_work(struct io_job *job) {
    struct aof_backup *b = LIST_OWNER(job, struct aof_backup, job);
    close_increment(b);
    b->job_error = 0;
    for (int file = FILES - 1; file >= 0; file--) {
        char *path = path_of(b, file);
        int error = io_disk_unlink(job->io, path);
        if (error < 0 && error != -ENOENT) b->job_error = error;
        mem_free(path);
    }
}

static void delete_done(struct io_job *job) {
    struct aof_backup *b = LIST_OWNER(job, struct aof_backup, job);
    char text[sizeof(b->error) + 64];
    b->has_job = b->has_files = false;
    io_lockfile_release(&b->lock);
    snprintf(text, sizeof(text), "ERR The backup has failed: %s", b->error);
    wait_answer_all(&b->sealers, text);
    snprintf(text, sizeof(text), "ERR The files of the backup cannot be deleted: %s",
             strerror(-b->job_error));
    wait_answer_all(&b->deleters, b->job_error ? text : NULL);
}

static void submit(struct aof_backup *b, void (*work)(struct io_job *), void (*done)(struct io_job *)) {
    journal_close(&b->journal);
    journal_deinit(&b->journal);
    b->has_job = true;
    io_job_submit(b->place.io, &b->job, IO_LANE_DISK, work, done);
}

/* --- the snapshot and the journal --- */

static uint64_t append(void *backup, int db_index, const struct slice *argv, int argc) {
    journal_append(&((struct aof_backup *)backup)->journal, db_index, argv, argc, 0);
    return 0;
}

static void detach(void *backup) {
    struct aof_backup *b = backup;
    unit_attach(b->aof->parts.keyspace, SINK_FILE, &b->sink, false);
}

static void ignore(void *backup) {}

static void on_journal_failed(void *backup, int error, bool broken) {
    aof_backup_fail(backup, strerror(error));
}

static void on_synced(void *backup) {
    struct aof_backup *b = backup;
    if (b->state == SYNCING) b->state = PUBLISHING;
}

/* A backup whose files were removed or replaced must not be sealed. */
static bool is_in_place(void *backup) {
    const struct aof_backup *b = backup;
    char *path = path_of(b, 1);
    bool is = io_disk_is_at(b->place.io, b->fd, path);
    mem_free(path);
    return is;
}

static void on_snapshot(void *backup, const char *error) {
    struct aof_backup *b = backup;
    b->snapshot = NULL;
    persist_hold(b->aof->parts.persist, PERSIST_BACKUP, false);
    if (error) aof_backup_fail(b, error);
    if (b->state == SNAPSHOTTING) b->state = INCREMENTING;
}

/* The files are a data set of their own, without a place in the replication stream. */
static void begin_snapshot(struct aof_backup *b) {
    const struct aof_parts *parts = &b->aof->parts;
    struct snapshot_conf conf;
    persist_snapshot_conf(parts->persist, &conf);
    conf.aof_base = true;
    conf.folder = b->place.folder;
    conf.name = b->manifest.base.name;
    conf.point = (struct stream_point){0};
    origin_generate(&conf.origin, &parts->keyspace->rng);
    persist_hold(parts->persist, PERSIST_BACKUP, true);
    unit_attach(parts->keyspace, SINK_FILE, &b->sink, true);
    b->state = SNAPSHOTTING;
    b->snapshot = snapshot_begin(&conf, on_snapshot, b);
}

static const char *reason_to_fail(struct aof_backup *b) {
    const struct persist *p = b->aof->parts.persist;
    int64_t now_us = io_now_us(b->place.io);
    b->behind_us = !aof_backup_is_behind(b) ? 0 : b->behind_us ? b->behind_us : now_us;
    if (b->behind_us && now_us - b->behind_us > BEHIND_MAX_US) return "the disk does not keep up";
    /* Proxies reach only primaries, so it would never be sealed or aborted. */
    if (b->was_primary && p->keyspace->follows && b->state < SYNCING)
        return "the server has become a replica";
    if (p->loading || p->reloads != b->reloads || p->held & PERSIST_MERGE) return "all data was replaced";
    if (p->wanted == PERSIST_SHUTDOWN) return "the server is asked to shut down";
    return b->snapshot ? persist_must_end(p) : NULL;
}

void aof_backup_turn(struct aof *a) {
    struct aof_backup *b = a->backup;
    const char *reason = b->state < PUBLISHING ? reason_to_fail(b) : NULL;
    int64_t ttl_us = (int64_t)a->conf.backup_sealed_ttl_s * 1000000;
    if (reason) fail(b, reason);
    if (b->state == PENDING && persist_is_idle(a->parts.persist)) begin_snapshot(b);
    if (b->state < PUBLISHING) journal_turn(&b->journal);
    if (b->state == PUBLISHING && !b->has_job) submit(b, publish_work, publish_done);
    if (b->state == SEALED && ttl_us && io_now_us(a->parts.io) - b->sealed_us >= ttl_us) b->state = CLEANING;
    if (b->state <= SEALED) return;
    detach(b);
    if (b->snapshot) snapshot_abort(b->snapshot, "the backup has failed");
    if (b->snapshot || b->has_job || journal_busy(&b->journal)) return;
    if (b->has_files)
        submit(b, delete_work, delete_done);
    else if (b->state == CLEANING)
        aof_backup_destroy(&a->backup);
}

/* --- life --- */

static struct aof_backup *create(struct aof *a) {
    struct aof_backup *b = mem_alloc(sizeof(*b));
    *b = (struct aof_backup){.aof = a,
                             .started_s = io_wall_us(a->parts.io) / 1000000,
                             .was_primary = !a->parts.keyspace->follows,
                             .reloads = a->parts.persist->reloads,
                             .sink = {b, append},
                             .events = {.owner = b,
                                        .moved = ignore,
                                        .failed = on_journal_failed,
                                        .recovered = ignore,
                                        .in_place = is_in_place,
                                        .sealed = detach,
                                        .rotated = on_synced}};
    aof_place_init(&b->place, a->parts.io, *a->parts.dir, a->conf.backup_folder_name, a->conf.file_name);
    aof_manifest_new_base(&b->manifest, b->place.prefix, true);
    aof_manifest_new_incr(&b->manifest, b->place.prefix);
    journal_init(&b->journal, a->parts.io, &b->events, 0);
    return b;
}

void aof_backup_destroy(struct aof_backup **backup) {
    struct aof_backup *b = *backup;
    if (b == NULL) return;
    must(b->snapshot == NULL && !b->has_job);
    detach(b);
    journal_deinit(&b->journal);
    io_lockfile_release(&b->lock);
    aof_manifest_deinit(&b->manifest);
    aof_place_deinit(&b->place);
    mem_free(b);
    *backup = NULL;
}

static void note_file(void *has_files, const char *name) {
    *(bool *)has_files |= strcmp(name, "lost+found") != 0;
}

static bool shares_aof_folder(const struct aof *a) {
    return strcmp(a->conf.backup_folder_name, a->conf.folder_name) == 0;
}

/* False: another server with the same `dir` has a backup there. */
static bool lock_folder(struct aof_backup *b) {
    struct buf why = {0};
    bool ok = file_locks_acquire(&b->aof->parts.persist->locks, &b->lock, b->place.root,
                                 b->aof->conf.backup_folder_name, &why);
    if (!ok) log_notice(b->aof->parts.log, "The backup in %s", buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

/* Returns 0 or a negative errno. */
static int take_folder(struct aof_backup *b) {
    bool is_used = shares_aof_folder(b->aof);
    if (!is_used && !lock_folder(b)) return -EBUSY;
    int error = io_disk_mkdir(b->place.io, b->place.folder, 0755);
    if (error == 0) error = io_disk_list(b->place.io, b->place.folder, note_file, &is_used);
    if (error < 0 || is_used) return error < 0 ? error : -EEXIST;
    char *path = path_of(b, 1);
    b->fd = io_disk_open(b->place.io, path, O_WRONLY | O_CREAT | O_EXCL, 0644);
    b->has_files = b->fd >= 0;
    if (b->has_files) journal_open(&b->journal, b->fd, path, 0);
    mem_free(path);
    return b->has_files ? 0 : b->fd;
}

/* A backup from before the restart, which can only be deleted. NULL: there is none. */
static struct aof_backup *find_leftover(struct aof *a) {
    struct aof_backup *b = create(a);
    b->fd = -1;
    for (int file = 0; file < FILES && !shares_aof_folder(a); file++) {
        char *path = path_of(b, file);
        b->has_files |= io_disk_exists(b->place.io, path);
        mem_free(path);
    }
    b->state = SEALED;
    if (!b->has_files || !lock_folder(b)) aof_backup_destroy(&b);
    return b;
}

/* --- commands --- */

static struct aof_backup *backup_of(const struct call *call) {
    return ((const struct aof *)call->module)->backup;
}

static void cmd_start(struct call *call) {
    struct aof *a = call->module;
    if (a->backup && a->backup->has_files) {
        resp_error(call->reply, a->backup->state < SEALED
                                    ? ERR_IN_PROGRESS
                                    : "ERR The files of the last backup are still there. Use BACKUP CLEANUP");
        return;
    }
    struct aof_backup *b = create(a);
    int error = take_folder(b);
    if (error) {
        resp_errorf(call->reply, "ERR The backup directory %s cannot be used: %s", b->place.folder,
                    error == -EEXIST  ? "it is not empty, or is the appenddirname. Use BACKUP CLEANUP, move "
                                        "its files away, or change backupdirname"
                    : error == -EBUSY ? "it has the backup of another server. Change backupdirname"
                                      : strerror(-error));
        aof_backup_destroy(&b);
        return;
    }
    aof_backup_destroy(&a->backup);
    a->backup = b;
    resp_ok(call->reply);
}

static void wait_in(struct wait_queue *queue, struct call *call) {
    if (call->flags & CALL_IN_EXEC)
        resp_ok(call->reply);
    else
        wait_begin(call->keyspace, call->session, (struct wait){WAIT_FOR_DISK, .queue = queue});
}

static void cmd_seal(struct call *call) {
    struct aof_backup *b = backup_of(call);
    if (b == NULL || b->state != INCREMENTING) {
        resp_error(call->reply,
                   "ERR No backup ready to seal: BACKUP STATUS must show the state incrementing");
    } else if (!exec_halt_wait(call)) {
        b->state = SYNCING;
        journal_rotate(&b->journal);
        wait_in(&b->sealers, call);
    }
}

static void cmd_abort(struct call *call) {
    struct aof_backup *b = backup_of(call);
    if (!aof_backup_is_in_progress(b)) {
        resp_error(call->reply, "ERR No backup in progress");
    } else if (!exec_halt_wait(call)) {
        fail(b, "aborted by user");
        wait_in(&b->deleters, call);
    }
}

static void cmd_cleanup(struct call *call) {
    struct aof *a = call->module;
    if (a->backup == NULL) a->backup = find_leftover(a);
    if (aof_backup_is_in_progress(a->backup)) {
        resp_error(call->reply, ERR_IN_PROGRESS);
    } else if (a->backup == NULL || !a->backup->has_files) {
        aof_backup_destroy(&a->backup);
        resp_ok(call->reply);
    } else if (!exec_halt_wait(call)) {
        a->backup->state = CLEANING;
        wait_in(&a->backup->deleters, call);
    }
}

static void cmd_list(struct call *call) {
    const struct aof_backup *b = backup_of(call);
    int count = b == NULL || b->state < INCREMENTING || b->state > SEALED ? 0
                : b->state == SEALED                                      ? FILES
                                                                          : 1;
    resp_array(call->reply, (size_t)count);
    for (int file = 0; file < count; file++) {
        char *path = path_of(b, file);
        resp_bulk_cstr(call->reply, path);
        mem_free(path);
    }
}

static void cmd_status(struct call *call) {
    static const struct aof_backup none = {.state = CLEANING};
    const struct aof_backup *b = backup_of(call);
    if (b == NULL || b->state == CLEANING) b = &none;
    resp_map(call->reply, 4);
    resp_bulk_cstr(call->reply, "state");
    resp_bulk_cstr(call->reply, state_names[b->state]);
    resp_bulk_cstr(call->reply, "error");
    resp_bulk_cstr(call->reply, b->error);
    resp_bulk_cstr(call->reply, "start_time");
    resp_bulkf(call->reply, "%lld", (long long)b->started_s);
    resp_bulk_cstr(call->reply, "end_time");
    resp_bulkf(call->reply, "%lld", (long long)b->sealed_s);
}

const struct command_binding aof_backup_bindings[] = {
    {CMD_BACKUP_START, cmd_start},     {CMD_BACKUP_SEAL, cmd_seal}, {CMD_BACKUP_ABORT, cmd_abort},
    {CMD_BACKUP_CLEANUP, cmd_cleanup}, {CMD_BACKUP_LIST, cmd_list}, {CMD_BACKUP_STATUS, cmd_status},
    {CMD_BACKUP_HELP, cmd_help},       COMMAND_BINDINGS_END,
};
