/* Rewriting: a new base, made of what is in memory, takes the place of everything written before.
 *
 *      T0, between two units: the walk begins, and the journal's last group for the old increment is sealed
 *
 *      old increment ─► synced ─► a new increment, in the manifest behind the old one ─► groups go on ──┐
 *      walk ─► entries ──┬─► snapshot, or commands ─► temporary file, synced ───────────────────────────┤
 *         └► pre-images ─┘                                                                              ▼
 *                               manifest: new base, new increment; the rest is obsolete, and deleted
 *
 * Begun anew (no file to go on with: appendonly was off, or a sync failed), there is no old increment, and
 * only the last manifest makes anything of it count: until then nothing is promised.
 *
 * At T0 both halves begin, then each goes its own way; the last step waits for both.
 *
 * Where the old increment cannot be written (the disk is full), there is no last group to seal, and a smaller
 * base may be all the help there is. So it is made beside the tries to go on in the old file. Whatever
 * succeeds first counts: the old file, and the rewrite begins anew, in the usual way; or the base, and what
 * was appended since T0 goes into an increment that comes with it. */
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "server/keyspace/state/registry.h"
#include "server/keyspace/walk.h"
#include "server/persist/aof/aof_base_file.h"
#include "server/persist/aof/aof_int.h"
#include "server/persist/files/leftovers.h"
#include "server/persist/persist.h"
#include "server/persist/snapshot/snapshot.h"
#include <errno.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#define RETRY_US   1000000
#define TEMP_BYTES 320

struct aof_rewrite {
    struct aof *aof;
    bool anew, has_increment;
    bool beside; /* a journal that fails */
    int64_t began_us;
    const char *aborted; /* why it ends without a result */

    /* the increment */
    bool increment_ready, rotating;
    struct io_job rotate_job;
    struct aof_manifest next; /* of the job under way */
    int increment_fd, error;  /* results of that job, which only it may touch while it runs */
    bool unknown;             /* the manifest that could not be stored may be there after the next start */

    /* the base, in one of two forms */
    bool rdb, base_ready, base_failed, installing, removing;
    struct snapshot *snapshot;
    struct aof_base_file *commands;
    struct io_job install_job;
    char temp[TEMP_BYTES];
    unsigned base_levels;
    int64_t since_s;    /* see struct aof_manifest */
    bool measures_kept; /* the size of the last kept increment is not known */
    int64_t size;       /* of the base, once it is in its place */
};

static void end_if_possible(struct aof_rewrite *w);

uint64_t aof_rewrite_work_done(const struct aof_rewrite *w) {
    size_t total;
    if (w->snapshot) return snapshot_keys(w->snapshot, &total);
    return w->commands ? (uint64_t)aof_base_written_bytes(w->commands) : 0;
}

static void abort_base(struct aof_rewrite *w, const char *reason) {
    if (w->snapshot) snapshot_abort(w->snapshot, reason);
    if (w->commands) aof_base_abort(w->commands, reason);
}

static void base_done(void *owner, const char *error) {
    struct aof_rewrite *w = owner;
    struct aof *a = w->aof;
    w->snapshot = NULL;
    w->commands = NULL;
    a->walking = false;
    persist_hold(a->parts.persist, PERSIST_REWRITE, false);
    if (error && !w->aborted) {
        log_warning(a->parts.log, "Error writing the new base of the append only file: %s", error);
        w->aborted = "the new base could not be written";
        w->base_failed = true;
    }
    w->base_ready = error == NULL;
    end_if_possible(w);
}

/* --- the increment --- */

static void rotate_work(struct io_job *job) {
    struct aof_rewrite *w = LIST_OWNER(job, struct aof_rewrite, rotate_job);
    const struct aof_place *p = &w->aof->place;
    w->error = aof_folder_make(p);
    if (w->error < 0) return;
    int fd = aof_file_create(p, w->next.incrs[w->next.incr_count - 1].name, (struct slice){NULL, 0});
    w->error = fd < 0 ? fd : 0;
    if (w->error == 0 && !w->anew) w->error = aof_manifest_store_or(p, &w->next, &w->unknown);
    if (w->error < 0 && fd >= 0) io_disk_close(p->io, fd);
    w->increment_fd = w->error < 0 ? -1 : fd;
}

/* A start may find the new increment behind the old one, or not know of it. So neither may be written: the
 * old one would have to end before an empty one begins, the new one could be missing. Both manifests hold all
 * up to here; what comes now waits for files that are made from memory. */
static void lose_manifest(struct aof_rewrite *w) {
    struct aof *a = w->aof;
    aof_suspend(a, "syncing the folder of", -w->error);
    aof_unpublish(a);
    aof_manifest_give_up(&a->manifest, &w->next);
    journal_anew(&a->journal);
}

static void rotate_done(struct io_job *job) {
    struct aof_rewrite *w = LIST_OWNER(job, struct aof_rewrite, rotate_job);
    struct aof *a = w->aof;
    w->rotating = false;
    if (w->error < 0) {
        log_warning(a->parts.log, "Can't open a new increment of the append only file: %s",
                    strerror(-w->error));
        if (!w->aborted) w->aborted = "there is no new increment";
        abort_base(w, w->aborted);
        if (w->unknown)
            lose_manifest(w);
        else if (!w->anew)
            journal_reopen(&a->journal); /* the old one goes on */
        aof_manifest_deinit(&w->next);
    } else {
        aof_manifest_take(a, &w->next);
        if (!w->anew) a->older_bytes += a->journal.size;
        if (!w->anew) a->manifest.incrs[a->manifest.incr_count - 2].bytes = a->journal.size;
        aof_replace_file(a, w->increment_fd);
        aof_open_journal(a, 0);
        w->increment_ready = true;
    }
    end_if_possible(w);
}

static void start_rotating(struct aof_rewrite *w) {
    struct aof *a = w->aof;
    aof_manifest_copy(&w->next, &a->manifest);
    aof_manifest_new_incr(&w->next, a->place.prefix);
    w->rotating = true;
    io_job_submit(a->parts.io, &w->rotate_job, IO_LANE_DISK, rotate_work, rotate_done);
}

/* --- the last step --- */

static int64_t size_of(const struct aof_place *p, const char *name) {
    int64_t size = 0;
    int fd = aof_file_open(p, name, &size);
    if (fd < 0) return fd;
    io_disk_close(p->io, fd);
    return size;
}

/* The increment that comes with the base. */
static int create_increment(struct aof_rewrite *w) {
    int fd = aof_file_create(&w->aof->place, aof_manifest_last(&w->next), (struct slice){NULL, 0});
    w->increment_fd = fd;
    return fd < 0 ? fd : 0;
}

static void install_work(struct io_job *job) {
    struct aof_rewrite *w = LIST_OWNER(job, struct aof_rewrite, install_job);
    const struct aof_place *p = &w->aof->place;
    w->size = size_of(p, w->temp);
    /* No later file continues the last kept increment, so a wrong size only ends its moments early. */
    if (w->measures_kept) {
        struct aof_file *last = &w->next.kept[w->next.kept_count - 1];
        last->bytes = MAX(size_of(p, last->name), 0);
    }
    char *from = aof_path(p->folder, w->temp), *to = aof_path(p->folder, w->next.base.name);
    w->error = w->size < 0 ? (int)w->size : io_disk_rename(p->io, from, to);
    if (w->error == 0) w->error = io_disk_sync_dir(p->io, p->root); /* the folder may be new */
    if (w->error == 0 && w->beside) w->error = create_increment(w);
    if (w->error == 0 && w->aof->strange && !w->aof->aside)
        w->error = aof_manifest_set_aside(p, w->aof->parts.log);
    if (w->error == 0) w->error = aof_manifest_store_or(p, &w->next, &w->unknown);
    if (w->error < 0 && !w->unknown) { /* no manifest names the base, which may fill the disk */
        io_disk_unlink(p->io, from);
        io_disk_unlink(p->io, to);
    }
    mem_free(from);
    mem_free(to);
    if (w->error < 0 || w->aof->conf.disable_auto_gc) return;
    aof_obsolete_delete(p, &w->next);
    aof_manifest_forget_obsolete(&w->next);
    int error = aof_manifest_store(p, &w->next);
    if (error < 0)
        log_warning(w->aof->parts.log, "Error forgetting old append only files: %s", strerror(-error));
}

static void done(struct aof_rewrite *w) {
    struct aof *a = w->aof;
    int64_t now_us = io_now_us(a->parts.io);
    a->stats.last_rewrite_ok = w->aborted == NULL;
    a->stats.last_rewrite_bytes = a->parts.persist->buffers_peak;
    a->stats.last_rewrite_s = (now_us - w->began_us) / 1000000;
    if (w->aborted) {
        if (w->anew && w->increment_ready) aof_manifest_give_up_last(&a->manifest);
        a->stats.rewrite_failures++;
        a->rewrite_retry_us = now_us + RETRY_US;
        a->rewrite_failed_us = now_us;
        a->rewrite_limit_told = false;
        log_warning(a->parts.log, "Background AOF rewrite ended without a result: %s", w->aborted);
        if (w->anew && w->has_increment && (w->error < 0 || w->base_failed))
            aof_suspend(a, "replacing", w->error < 0 ? -w->error : EIO); /* whoever waits for it is told */
    } else {
        a->stats.rewrites++;
        a->stats.rewrite_failures = 0;
        log_notice(a->parts.log, "Background AOF rewrite finished successfully");
    }
    persist_hold(a->parts.persist, PERSIST_REWRITE, false);
    a->rewrite = NULL;
    if (a->state == AOF_OFF && !a->rewrite_wanted && !a->on_wanted) aof_let_go(a);
    mem_free_sized(w, sizeof(*w));
    aof_apply_policy(a);
}

static void go_on_beside(struct aof_rewrite *w) {
    struct aof *a = w->aof;
    char *path = aof_path(a->place.folder, aof_manifest_last(&a->manifest));
    aof_replace_file(a, w->increment_fd);
    journal_switch(&a->journal, a->fd, path);
    aof_watch_begin(a, path);
    mem_free(path);
}

static void install_done(struct io_job *job) {
    struct aof_rewrite *w = LIST_OWNER(job, struct aof_rewrite, install_job);
    struct aof *a = w->aof;
    w->installing = false;
    if (w->error < 0) {
        log_warning(a->parts.log, "Error installing the new base of the append only file: %s",
                    strerror(-w->error));
        w->aborted = "the disk refused it";
        if (w->beside && w->increment_fd >= 0) io_disk_close(a->parts.io, w->increment_fd);
        if (w->beside && w->unknown)
            lose_manifest(w);
        else if (w->beside)
            journal_unrest(&a->journal);
        else if (w->unknown)
            aof_manifest_give_up(&a->manifest, &w->next); /* both are true: nothing was deleted */
        aof_manifest_deinit(&w->next);
        done(w);
        return;
    }
    a->stats.base_size = w->size;
    a->older_bytes = w->size;
    a->levels = w->base_levels;
    a->strange = a->aside = false;
    aof_manifest_take(a, &w->next);
    if (w->beside) go_on_beside(w);
    a->stats.rewrite_base_size = w->size + (w->has_increment ? a->journal.size : 0);
    struct origin *origin = &a->parts.persist->origin;
    if (!w->has_increment) origin->era = origin_next_era(origin, w->size); /* snapshots go on alone */
    /* During a stop it is too late to abort, so these files are closed like any others, and end their era. */
    if (w->has_increment && a->state == AOF_STOPPING && !a->gap.is_open) a->published = true;
    if (w->has_increment) aof_promise(a);
    done(w);
}

/* A base without stamps is older than the history, and so serves all of it. */
static void keep_files(struct aof_rewrite *w) {
    const struct aof *a = w->aof;
    struct aof_manifest *m = &w->next;
    bool keeps = m->since_s && w->since_s && m->base.name && !a->strange;
    w->measures_kept = keeps && (w->anew || w->beside);
    m->base.bytes = a->stats.base_size;
    if (keeps) aof_manifest_keep(m, w->has_increment && !w->beside);
    if (w->anew || w->beside || !keeps) {
        int64_t until_s = a->keeper->end_files(a->keeper->owner);
        aof_manifest_end_kept(m, keeps ? until_s : MIN(until_s, m->since_s));
    }
    if (w->since_s || w->anew) m->since_s = w->since_s;
}

static void install(struct aof_rewrite *w) {
    struct aof *a = w->aof;
    aof_manifest_copy(&w->next, &a->manifest);
    if (a->keeper)
        keep_files(w);
    else
        aof_manifest_release_all(&w->next);
    if (a->strange) aof_manifest_drop_files(&w->next, w->has_increment && !w->beside);
    aof_manifest_new_base(&w->next, a->place.prefix, w->rdb);
    aof_manifest_retire_incrs(&w->next, w->has_increment && !w->beside ? 1 : 0);
    if (w->beside) aof_manifest_new_incr(&w->next, a->place.prefix);
    w->installing = true;
    io_job_submit(a->parts.io, &w->install_job, IO_LANE_DISK, install_work, install_done);
}

static void remove_work(struct io_job *job) {
    struct aof_rewrite *w = LIST_OWNER(job, struct aof_rewrite, install_job);
    char *path = aof_path(w->aof->place.folder, w->temp);
    io_disk_unlink(job->io, path);
    mem_free(path);
}

static void remove_done(struct io_job *job) {
    done(LIST_OWNER(job, struct aof_rewrite, install_job));
}

/* Between two tries to write the old increment, unless one had success. */
static void install_beside(struct aof_rewrite *w) {
    struct aof *a = w->aof;
    if (journal_rest(&a->journal)) {
        install(w);
    } else if (!journal_is_marked(&a->journal)) {
        w->aborted = "the old increment can be written again";
        a->rewrite_wanted = true;
        end_if_possible(w);
    }
}

static void end_if_possible(struct aof_rewrite *w) {
    if (w->snapshot || w->commands || w->rotating || w->installing || w->removing) return;
    if (w->aborted) {
        struct journal *j = &w->aof->journal;
        if (j->error && (j->rotation == JOURNAL_ROTATE_ASKED || j->rotation == JOURNAL_ROTATING))
            journal_stay(j);
        bool hopeless = j->state == JOURNAL_BROKEN;
        if (!w->anew && j->rotation != JOURNAL_STAYS && !hopeless)
            return; /* its increment is still on its way */
        w->removing = true;
        io_job_submit(w->aof->parts.io, &w->install_job, IO_LANE_DISK, remove_work, remove_done);
    } else if (w->beside && w->base_ready) {
        install_beside(w);
    } else if (w->base_ready && (w->increment_ready || !w->has_increment)) {
        install(w);
    }
}

/* --- the beginning --- */

static void begin_snapshot(struct aof_rewrite *w) {
    struct aof *a = w->aof;
    struct snapshot_conf conf;
    persist_snapshot_conf(a->parts.persist, &conf);
    conf.aof_base = true;
    conf.folder = a->place.folder;
    conf.name = w->temp;
    conf.sync_early = a->conf.incremental_fsync;
    w->snapshot =
        synced_begin_snapshot(&a->parts.persist->synced, &a->parts.persist->origin, &conf, base_done, w);
}

static void begin_commands(struct aof_rewrite *w) {
    struct aof *a = w->aof;
    struct aof_base_conf conf = {.io = a->parts.io,
                                 .keyspace = a->parts.keyspace,
                                 .account = &a->parts.persist->buffers,
                                 .longest = &a->parts.persist->longest,
                                 .place = &a->place,
                                 .name = w->temp,
                                 .position = a->journal.appended,
                                 .origin = a->parts.persist->origin,
                                 .time_s = a->conf.timestamps ? a->parts.keyspace->now_ms / 1000 : 0,
                                 .sync_early = a->conf.incremental_fsync,
                                 .key_delay_us = &a->parts.persist->conf.key_save_delay_us};
    a->parts.persist->longest = 0;
    w->commands = aof_base_begin(&conf, base_done, w);
}

/* T0. */
static void begin_walk(struct aof_rewrite *w) {
    struct keyspace *ks = w->aof->parts.keyspace;
    must(ks->walk == NULL); /* snapshots are held off */
    w->base_levels = 1u << keyspace_feature_level(ks) | 1u << state_feature_level(ks);
    w->aof->levels |= ks->levels_since_rewrite;
    ks->levels_since_rewrite = 0;
    w->rdb = w->aof->conf.use_rdb_preamble;
    w->since_s = w->anew || w->aof->manifest.since_s ? ks->history.latest_s : 0;
    /* Before a rewrite that begins anew, the server had other data. */
    if (w->anew && w->since_s) w->since_s = MAX(w->since_s, ks->now_ms / 1000);
    w->aof->walking = true;
    save_points_forget_writes(w->aof->parts.persist);
    if (w->rdb)
        begin_snapshot(w);
    else
        begin_commands(w);
}

void aof_rewrite_sealed(struct aof *a) {
    if (a->rewrite && a->rewrite->aborted == NULL) begin_walk(a->rewrite);
}

void aof_rewrite_rotated(struct aof *a) {
    if (a->rewrite) start_rotating(a->rewrite); /* NULL: the server ends */
}

/* As snapshots do it: another server may have this process id, never this appendfilename. */
static void name_temp(const struct aof *a, char out[TEMP_BYTES]) {
    const char *prefix = a->place.prefix;
    bool usual = strcmp(prefix, "appendonly.aof") == 0;
    snprintf(out, TEMP_BYTES, "temp-rewriteaof-bg-%d%s%s", (int)getpid(), usual ? "" : "-",
             usual ? ".aof" : prefix);
}

void aof_rewrite_remove_leftovers(const struct aof *a) {
    char temp[TEMP_BYTES];
    name_temp(a, temp);
    leftovers_remove(a->parts.io, a->parts.log, a->place.folder, temp, NULL);
}

/* A folder that was moved took its lock file along. */
static bool is_ours(struct aof *a) {
    struct buf why = {0};
    bool ours = aof_lock(a, &why);
    if (!ours) log_warning(a->parts.log, "%s", buf_cstr(&why));
    if (!ours) aof_suspend(a, "replacing", EBUSY);
    if (!ours) a->rewrite_retry_us = io_now_us(a->parts.io) + RETRY_US;
    buf_deinit(&why);
    return ours;
}

static void begin(struct aof *a) {
    struct aof_rewrite *w = a->rewrite = mem_zalloc(sizeof(*w));
    w->aof = a;
    w->began_us = io_now_us(a->parts.io);
    w->has_increment = a->state == AOF_ON;
    w->anew = !a->published;
    w->beside = a->published && a->journal.error;
    w->increment_fd = -1;
    name_temp(a, w->temp);
    a->rewrite_wanted = false;
    persist_hold(a->parts.persist, PERSIST_REWRITE, true);
    log_notice(a->parts.log, "Background append only file rewriting started");
    /* Any other policy would start a sync, and journal_anew needs an idle journal. */
    if (a->conf.no_fsync_on_rewrite) aof_apply_policy(a);
    if (w->beside) {
        journal_mark(&a->journal);
    } else if (w->has_increment && !w->anew) {
        journal_rotate(&a->journal); /* both halves begin when it is sealed */
        return;
    } else if (w->has_increment) {
        journal_anew(&a->journal);
        start_rotating(w);
    }
    begin_walk(w);
}

static bool may_begin(struct aof *a) {
    if (a->parts.persist->data_dropped || a->parts.persist->wanted == PERSIST_SHUTDOWN) return false;
    if (a->parts.keyspace->walk || a->deletion || io_now_us(a->parts.io) < a->rewrite_retry_us) return false;
    if (a->parts.persist->awaits_checkpoint) return false;
    if (a->parts.persist->held & PERSIST_MERGE) return false; /* the data is half merged */
    if (a->state == AOF_OFF) return true;
    if (a->state != AOF_ON) return false;
    return a->published || !journal_busy(&a->journal);
}

void aof_rewrite_turn(struct aof *a) {
    struct aof_rewrite *w = a->rewrite;
    if (unlikely(w != NULL)) {
        const char *reason = a->walking ? persist_must_end(a->parts.persist) : NULL;
        if (reason && !w->aborted) {
            a->rewrite_wanted = true; /* put off */
            aof_rewrite_abort(a, reason);
        } else if (a->state == AOF_STOPPING || (w->beside && w->base_ready))
            end_if_possible(w);
        return;
    }
    if (likely(!a->rewrite_wanted && (a->state != AOF_ON || a->published)) || !may_begin(a)) return;
    if (is_ours(a)) begin(a);
}

void aof_rewrite_meets_failure(struct aof *a) {
    const struct aof_rewrite *w = a->rewrite;
    if (w == NULL || w->aborted || w->anew || w->beside || w->increment_ready || w->rotating) return;
    a->rewrite_wanted = true;
    aof_rewrite_abort(a, "the old increment cannot be written; it begins anew beside the tries to do so");
}

void aof_rewrite_abort(struct aof *a, const char *reason) {
    struct aof_rewrite *w = a->rewrite;
    if (w == NULL || w->aborted || w->installing) return;
    w->aborted = reason;
    abort_base(w, reason);
    end_if_possible(w);
}

bool aof_rewrite_is_aborted(const struct aof *a) {
    return a->rewrite->aborted != NULL;
}

bool aof_rewrite_has_increment(const struct aof *a) {
    return a->rewrite && a->rewrite->has_increment;
}

bool aof_rewrite_stores_manifest(const struct aof *a) {
    return a->rewrite && (a->rewrite->rotating || a->rewrite->installing);
}

unsigned aof_feature_level(const struct aof *a) {
    unsigned levels = a->conf.appendonly ? a->levels | a->parts.keyspace->levels_since_rewrite : 0;
    return 31 - (unsigned)__builtin_clz(levels | 1);
}

int64_t aof_rewrite_seconds(const struct aof *a) {
    return a->rewrite ? (io_now_us(a->parts.io) - a->rewrite->began_us) / 1000000 : -1;
}
