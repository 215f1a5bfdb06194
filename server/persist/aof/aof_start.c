/* Decides which files are loaded at startup. Two rules hold: the server never starts with less data than the
 * directory has, and it never overwrites data that it did not load.
 *
 *      preload-file:     that, unless an earlier start has loaded it (aof_preload.c)
 *      appendonly yes:   the files that the manifest names
 *                        else the single file of Redis before 7, which becomes the base
 *                        else a base whose manifest is missing, with its incremental files
 *                        else the snapshot, which becomes the base
 *                        else nothing
 *      appendonly no:    the snapshot (persist.c)
 *
 * If the snapshot and the append-only file have the same origin (origin.h), the newer one is loaded whatever
 * appendonly says, because the option may have been changed between two starts. The other one is replaced
 * only if the newer one is known to have all its writes. Otherwise it is kept, and the log names it.
 *
 * Wherever the append-only file is loaded, a snapshot with a checkpoint in it takes the place of its
 * beginning (aof_checkpoint.c). */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/base/split.h"
#include "server/persist/aof/aof_int.h"
#include "server/persist/aof/aof_load.h"
#include "server/persist/aof/aof_preload.h"
#include "server/persist/files/stray_files.h"
#include "server/persist/persist.h"
#include <errno.h>
#include <sys/param.h>

#define SHUTDOWN_GAP_US       2000000  /* largest gap between the mtimes of files written at one shutdown */
#define REDIS_SHUTDOWN_GAP_US 60000000 /* the same for Redis, which writes its snapshot last */

/* --- the manifest --- */

static bool read_manifest(struct aof *a) {
    struct buf text = {0};
    int error = aof_read_whole(&a->place, a->place.manifest, &text);
    if (error < 0 && error != -ENOENT)
        log_warning(a->parts.log, "Fatal error: can't open the AOF manifest file %s for reading: %s",
                    a->place.manifest, strerror(-error));
    struct buf target = {0};
    bool ok = error == -ENOENT && !aof_place_is_lost(&a->place, &target);
    if (target.len)
        log_warning(a->parts.log,
                    "Fatal error: the append only file moved to %s with dir, and is not there. Restore that "
                    "folder, or remove the link %s/%s to start without its data.",
                    buf_cstr(&target), a->place.folder, a->place.manifest);
    buf_deinit(&target);
    if (error == 0) {
        struct aof_manifest_error err;
        ok = aof_manifest_parse(&a->manifest, buf_slice(&text), &err);
        if (!ok && err.text.len) {
            log_warning(a->parts.log, "*** FATAL AOF MANIFEST FILE ERROR ***");
            log_warning(a->parts.log, "Reading the manifest file, at line %d: >>> '%s'", err.line,
                        buf_cstr(&err.text));
        }
        if (!ok) log_warning(a->parts.log, "%s", err.reason);
        buf_deinit(&err.text);
    }
    buf_deinit(&text);
    return ok;
}

/* Follows the symlinks that CONFIG SET dir left (aof_follow.c), for a server that is restarted with a
 * different dir than the one it last wrote to. */
static bool follow_moved_dir(struct aof *a) {
    if (!aof_place_forward(&a->place, &a->manifest)) return true;
    log_notice(a->parts.log, "The append only file is in %s", a->place.folder);
    if (!a->conf.appendonly) return true;
    struct buf why = {0};
    bool ok = aof_come_home(a, &why);
    if (!ok) log_warning(a->parts.log, "Fatal error: %s", buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

static bool manifest_has_files(const struct aof *a) {
    return a->manifest.base.name || a->manifest.incr_count;
}

static bool exists_in(struct aof *a, const char *folder, const char *name) {
    char *path = aof_path(folder, name);
    bool exists = io_disk_exists(a->parts.io, path);
    mem_free(path);
    return exists;
}

/* Makes the single file of Redis before 7 the base. The manifest is stored first, so that the next start can
 * finish an interrupted upgrade. */
static int upgrade(struct aof *a) {
    struct aof_place *p = &a->place;
    bool found = manifest_has_files(a);
    bool named =
        a->manifest.base.name && strcmp(a->manifest.base.name, p->prefix) == 0 && a->manifest.incr_count == 0;
    if ((found && !named) || !exists_in(a, p->root, p->prefix) || exists_in(a, p->folder, p->prefix))
        return 0;
    int error = aof_folder_make(p);
    if (error == 0 && !found) {
        aof_manifest_set_base(&a->manifest, p->prefix, 1);
        error = aof_manifest_store(p, &a->manifest);
    }
    if (error < 0) return error;
    char *from = aof_path(p->root, p->prefix), *to = aof_path(p->folder, p->prefix);
    error = io_disk_rename(p->io, from, to);
    mem_free(from);
    mem_free(to);
    if (error == 0) error = io_disk_sync_dir(p->io, p->folder);
    if (error == 0) error = io_disk_sync_dir(p->io, p->root);
    if (error == 0)
        log_notice(a->parts.log,
                   "Successfully migrated an old-style AOF configuration (%s) into the AOF directory (%s).",
                   p->prefix, p->folder);
    return error;
}

/* --- files without a manifest --- */

struct stray {
    struct aof *aof;
    struct aof_manifest found; /* increments in any order */
    int bases;
    bool has_old_manifest;
    struct buf names;
};

/* Returns <seq> if `name` is "<prefix>.<seq>.<kind>", else 0. */
static int64_t seq_of(const char *name, const char *prefix, const char *kind) {
    size_t len = strlen(name), front = strlen(prefix), back = strlen(kind);
    int64_t seq = 0;
    if (len <= front + back + 2 || strncmp(name, prefix, front) != 0 || name[front] != '.') return 0;
    if (name[len - back - 1] != '.' || strcmp(name + len - back, kind) != 0) return 0;
    return num_parse_int64(name + front + 1, len - front - back - 2, &seq) && seq > 0 ? seq : 0;
}

static void note_stray(void *owner, const char *name) {
    struct stray *s = owner;
    const char *prefix = s->aof->place.prefix;
    int64_t base = seq_of(name, prefix, "base.rdb"), incr = seq_of(name, prefix, "incr.aof");
    if (base == 0) base = seq_of(name, prefix, "base.aof");
    if (base == 0 && strcmp(name, prefix) == 0) base = 1;
    struct slice rest = slice_of(name);
    s->has_old_manifest |=
        slice_take_prefix(&rest, s->aof->place.manifest) && slice_take_prefix(&rest, ".old-");
    if (base == 0 && incr == 0) return;
    buf_printf(&s->names, "%s%s", s->names.len ? ", " : "", name);
    if (base) s->bases++;
    if (base > s->found.base_seq) aof_manifest_set_base(&s->found, name, base);
    if (incr) aof_manifest_add_incr(&s->found, name, incr);
}

/* Also keeps new files from taking the names of the stray files. A file that the manifest does not name is
 * known to be a crash's leftover only if that manifest is the folder's only one. */
static struct stray find_strays(struct aof *a) {
    struct aof_manifest *m = &a->manifest;
    struct stray s = {.aof = a};
    io_disk_list(a->parts.io, a->place.folder, note_stray, &s);
    if (s.has_old_manifest || !exists_in(a, a->place.folder, a->place.manifest)) {
        m->aside_incr_seq = MAX(m->aside_incr_seq, s.found.incr_seq);
        m->base_seq = MAX(m->base_seq, s.found.base_seq);
    }
    return s;
}

static void stray_deinit(struct stray *s) {
    aof_manifest_deinit(&s->found);
    buf_deinit(&s->names);
}

/* A base without a manifest may be a copy of the snapshot, which a start has made just before it was killed.
 * Whatever it is, it must not count as newer than the snapshots that follow. */
static void meet_stray_files(struct aof *a) {
    struct persist *p = a->parts.persist;
    struct stray s = find_strays(a);
    if (s.bases && !manifest_has_files(a) && p->second.usual_name == NULL) {
        struct file_head base;
        char *path = aof_path(a->place.folder, s.found.base.name);
        file_head_read(a->parts.io, path, &base);
        mem_free(path);
        p->changed_origin = p->found.origin;
        p->changed_origin.era = MAX(p->found.origin.era, base.origin.era) + 1;
        if (!a->conf.appendonly)
            log_warning(a->parts.log,
                        "There is an append only file without a manifest in %s, which is not loaded because "
                        "appendonly is no. It may have writes that the snapshot lacks, so it is kept",
                        a->place.folder);
    }
    stray_deinit(&s);
}

/* Rebuilds a missing manifest. A file is entered in the manifest before any acknowledged write depends on it,
 * and is removed from the manifest before it is deleted. So without a manifest, either no write was
 * acknowledged or the manifest was lost. In the second case it named the one base and all incremental files.
 * New files never reuse the names that are found here. */
static bool rebuild_manifest(struct aof *a) {
    struct stray s = find_strays(a);
    bool ok = s.bases < 2;
    if (!ok)
        log_warning(
            a->parts.log,
            "Fatal error: the manifest %s/%s is gone, and several files could be the base: %s. Put the "
            "manifest back, or move the files away that do not belong to the latest one.",
            a->place.folder, a->place.manifest, buf_cstr(&s.names));
    else if (s.bases)
        log_warning(a->parts.log, "The manifest %s/%s is gone. It was rebuilt from these files: %s.",
                    a->place.folder, a->place.manifest, buf_cstr(&s.names));
    else if (s.found.incr_count)
        log_warning(
            a->parts.log,
            "No manifest names %s in %s, and they cannot be loaded without a base. They are left untouched.",
            buf_cstr(&s.names), a->place.folder);
    if (ok && s.bases == 0) aof_manifest_drop_files(&s.found, 0);
    if (ok) aof_manifest_take(a, &s.found);
    if (ok && s.bases) {
        int error = aof_manifest_store(&a->place, &a->manifest);
        if (error < 0)
            log_warning(a->parts.log, "Fatal error: the rebuilt manifest cannot be written: %s",
                        strerror(-error));
        ok = error == 0;
    }
    stray_deinit(&s);
    return ok;
}

void aof_meet_folder(struct aof *a) {
    struct stray s = find_strays(a);
    bool has_lost_manifest = s.bases && !exists_in(a, a->place.folder, a->place.manifest);
    if (has_lost_manifest && s.bases == 1 && rebuild_manifest(a)) {
        a->strange = true;
        a->aside = false;
    } else if (has_lost_manifest) {
        log_warning(a->parts.log, "No manifest names %s in %s. They are left untouched.", buf_cstr(&s.names),
                    a->place.folder);
        aof_manifest_drop_files(&a->manifest, 0);
    }
    stray_deinit(&s);
}

/* --- snapshot and append-only file --- */

struct aof_summary {
    struct origin origin;
    struct io_file_id latest; /* the file that was written last */
    int64_t bytes;
};

/* Describes the files that the manifest names. */
static struct aof_summary summarize_files(struct aof *a) {
    const struct aof_manifest *m = &a->manifest;
    struct aof_summary summary = {0};
    for (int i = -1; i < m->incr_count; i++) {
        const char *name = i < 0 ? m->base.name : m->incrs[i].name;
        struct file_head head = {0};
        int64_t size = 0;
        if (name == NULL) continue;
        char *path = aof_path(a->place.folder, name);
        if (i < 0)
            file_head_read(a->parts.io, path, &head);
        else
            io_disk_identify(a->parts.io, path, &head.file);
        mem_free(path);
        int fd = aof_file_open_to_read(&a->place, name, &size);
        if (fd >= 0) io_disk_close(a->parts.io, fd);
        summary.bytes += size;
        if (i < 0) summary.origin = head.origin;
        if (head.file.modified_us >= summary.latest.modified_us) summary.latest = head.file;
    }
    return summary;
}

static bool snapshot_continues(const struct aof_summary *files, const struct file_head *snapshot) {
    return origin_same(&files->origin, &snapshot->origin) &&
           snapshot->origin.era == origin_next_era(&files->origin, files->bytes);
}

static bool snapshot_is_later(const struct aof_summary *files, const struct file_head *snapshot) {
    if (snapshot_continues(files, snapshot)) return true;
    return origin_same(&files->origin, &snapshot->origin) && snapshot->origin.era > files->origin.era &&
           /* Redis has not appended to them since. */
           files->latest.modified_us <= snapshot->file.modified_us + SHUTDOWN_GAP_US;
}

static bool snapshot_is_part(const struct aof_summary *files, const struct file_head *snapshot) {
    return origin_same(&files->origin, &snapshot->origin) && snapshot->origin.era <= files->origin.era;
}

static bool files_are_later(const struct aof_summary *files, const struct file_head *snapshot) {
    return snapshot_is_part(files, snapshot) && file_is_newer(&files->latest, &snapshot->file);
}

/* Adoption: the snapshot is copied to be the base, and is then loaded as the base. It is a copy because
 * operators overwrite dump.rdb. */
struct aof_adoption {
    struct io_job job;
    struct aof *aof;
    char *path; /* owned */
    int error;
    bool keeps_old_files, copied;
};

/* Without a manifest, the next start would take a half-written copy for the base. */
static int copy_to_base(const struct aof *a, const char *path) {
    struct buf temp = {0};
    buf_printf(&temp, "temp-adopted-%s", a->place.prefix);
    char *from = aof_path(a->place.folder, buf_cstr(&temp)),
         *to = aof_path(a->place.folder, a->manifest.base.name);
    int error = aof_file_copy(&a->place, path, buf_cstr(&temp));
    if (error == 0) error = io_disk_rename(a->parts.io, from, to);
    if (error < 0) io_disk_unlink(a->parts.io, from);
    mem_free(from);
    mem_free(to);
    buf_deinit(&temp);
    return error;
}

static void adopt_work(struct io_job *job) {
    struct aof_adoption *adoption = LIST_OWNER(job, struct aof_adoption, job);
    const struct aof *a = adoption->aof;
    adoption->error = aof_folder_make(&a->place);
    if (adoption->error == 0) adoption->error = copy_to_base(a, adoption->path);
    if (adoption->error == 0 && adoption->keeps_old_files)
        adoption->error = aof_manifest_set_aside(&a->place, a->parts.log);
}

static void adopt_done(struct io_job *job) {
    LIST_OWNER(job, struct aof_adoption, job)->copied = true;
}

static void adopt_snapshot(struct aof *a, const struct aof_summary *files) {
    must(a->adoption == NULL && a->load == NULL);
    struct aof_adoption *adoption = a->adoption = mem_zalloc(sizeof(*adoption));
    bool later = manifest_has_files(a);
    bool has_history = a->keeper && a->manifest.since_s; /* no snapshot replaces a history */
    adoption->keeps_old_files =
        later && (has_history || !snapshot_continues(files, &a->parts.persist->found));
    aof_manifest_release_all(&a->manifest); /* the writes since the files' end have no stamps */
    if (adoption->keeps_old_files) aof_manifest_drop_files(&a->manifest, 0);
    aof_manifest_new_base(&a->manifest, a->place.prefix, true);
    aof_manifest_retire_incrs(&a->manifest, 0);
    adoption->aof = a;
    adoption->path = persist_file_path(a->parts.persist);
    log_notice(a->parts.log, "%s: the snapshot %s is loaded, and becomes its base",
               later ? "The append only file is older than the snapshot" : "There is no append only file yet",
               adoption->path);
    a->state = AOF_LOADING;
    loading_begin(a->parts.loading, a->parts.keyspace, (uint64_t)a->parts.persist->found.file.size,
                  io_now_us(a->parts.io));
    io_job_submit(a->parts.io, &adoption->job, IO_LANE_DISK, adopt_work, adopt_done);
}

/* Decides whether the snapshot, which is not loaded, holds no data beyond the append-only file, so that the
 * next save may replace it. Files written by Redis have no origin; for them the mtime and the number of keys
 * decide. */
static void note_beside(struct aof *a, const struct aof_summary *files, const struct file_head *snapshot) {
    bool has_origin = files->origin.id[0];
    a->beside = has_origin
                    ? snapshot_is_part(files, snapshot)
                    : snapshot->origin.journaled ||
                          (snapshot->origin.id[0] == 0 && snapshot->has_keys &&
                           snapshot->file.modified_us <= files->latest.modified_us + REDIS_SHUTDOWN_GAP_US);
    a->beside_keys = snapshot->origin.id[0] ? 0 : snapshot->keys;
}

static void log_unloaded_snapshot(const struct aof *a) {
    char *path = persist_file_path(a->parts.persist);
    log_warning(a->parts.log,
                "The snapshot %s is not loaded, because the append only file is. To start from the snapshot, "
                "stop the server with SHUTDOWN NOSAVE, and move %s away",
                path, a->place.folder);
    mem_free(path);
}

void aof_meet_snapshot(struct aof *a) {
    struct persist *p = a->parts.persist;
    if (a->beside && keyspace_count(a->parts.keyspace) >= a->beside_keys)
        p->known = p->found.file;
    else if (a->conf.appendonly && !a->reloading && !a->adopted && !a->preload && p->found.file.plain)
        log_unloaded_snapshot(a);
    a->beside = false;
    if (a->conf.appendonly || a->strange) return;
    struct aof_summary files = summarize_files(a); /* the load may have cut a torn tail off */
    if (origin_same(&files.origin, &p->origin))
        p->origin.era = MAX(p->origin.era, origin_next_era(&files.origin, files.bytes));
}

/* --- the start --- */

static bool begin_load(struct aof *a, const struct origin *origin) {
    struct persist *p = a->parts.persist;
    p->origin_is_loaded = origin->id[0];
    if (p->origin_is_loaded)
        p->origin = *origin;
    else
        origin_generate(&p->origin, &a->parts.keyspace->rng);
    must(a->load == NULL);
    a->load = a->preload ? aof_load_create(a, &a->preload->source, &a->preload->manifest)
                         : aof_load_create(a, &a->place, &a->manifest);
    if (a->load == NULL) return false;
    a->state = AOF_LOADING;
    struct aof_checkpoint checkpoint;
    if (!a->preload && aof_checkpoint_find(a, &checkpoint)) aof_load_from_snapshot(a->load, &checkpoint);
    return true;
}

bool aof_adoption_step(struct aof *a) {
    struct aof_adoption *adoption = a->adoption;
    if (!adoption->copied) return true;
    if (adoption->error)
        log_warning(
            a->parts.log,
            "Fatal error: the snapshot %s cannot be copied to be the base of the append only file in %s: %s",
            adoption->path, a->place.folder, strerror(-adoption->error));
    bool ok = adoption->error == 0 && begin_load(a, &a->parts.persist->found.origin);
    a->adopted = true;
    a->parts.persist->known = a->parts.persist->found.file;
    aof_adoption_free(a);
    if (!ok) a->state = AOF_FAILED;
    return ok;
}

bool aof_adoption_is_idle(const struct aof *a) {
    return a->adoption->copied;
}

void aof_adoption_free(struct aof *a) {
    if (a->adoption == NULL) return;
    mem_free(a->adoption->path);
    mem_free_sized(a->adoption, sizeof(*a->adoption));
    a->adoption = NULL;
}

static bool start_with_files(struct aof *a) {
    const struct file_head *snapshot = &a->parts.persist->found;
    received_file_remove_stale(a->parts.io, a->place.folder, a->place.prefix);
    aof_rewrite_remove_leftovers(a);
    int error = upgrade(a);
    if (error < 0) log_warning(a->parts.log, "Error upgrading the AOF: %s", strerror(-error));
    if (error < 0 || (!manifest_has_files(a) && !rebuild_manifest(a))) return false;
    struct aof_summary files = summarize_files(a);
    a->was_found = manifest_has_files(a);
    bool adopts = snapshot->file.plain && (!manifest_has_files(a) || snapshot_is_later(&files, snapshot));
    if (adopts) {
        adopt_snapshot(a, &files);
        return true;
    }
    if (!manifest_has_files(a)) stray_files_log(a->parts.io, a->parts.log, a->place.root);
    if (snapshot->file.plain) note_beside(a, &files, snapshot);
    return begin_load(a, &files.origin);
}

static bool is_written_by_another_server(struct aof *a) {
    struct buf holder = {0};
    bool is_free = aof_lock(a, &holder);
    aof_let_go(a);
    buf_deinit(&holder);
    return !is_free;
}

/* The snapshot is loaded although the append-only file has other writes, or may have. */
static void part_from_files(struct aof *a, const struct aof_summary *files, bool are_in_use) {
    struct persist *p = a->parts.persist;
    a->strange = true;
    if (are_in_use && origin_same(&files->origin, &p->found.origin)) {
        origin_generate(&p->changed_origin, &a->parts.keyspace->rng);
    } else if (snapshot_is_part(files, &p->found)) {
        p->changed_origin = files->origin;
        p->changed_origin.era++;
    }
    if (are_in_use) return;
    log_warning(
        a->parts.log, "There is an append only file in %s, which is not loaded because appendonly is no%s",
        a->place.folder,
        p->found.file.plain
            ? ". It may have writes that the snapshot lacks, so it is kept"
            : ", and no snapshot: the server begins EMPTY. To have the data, start with appendonly yes");
}

/* With appendonly no, persist.c loads the snapshot, unless the append-only file is newer. */
static bool start_without_files(struct aof *a) {
    struct persist *p = a->parts.persist;
    a->was_found = manifest_has_files(a);
    a->strange = a->was_found && p->second.usual_name; /* the files are the first server's */
    if (!a->was_found || a->strange) return true;
    struct aof_summary files = summarize_files(a);
    bool are_in_use = is_written_by_another_server(a);
    bool are_later = p->found.file.plain ? files_are_later(&files, &p->found) : a->replaces_missing_snapshot;
    if (are_later && !are_in_use) {
        log_notice(a->parts.log,
                   "The append only file in %s is newer than the snapshot of the same data: it is loaded, "
                   "but no longer written because appendonly is no",
                   a->place.folder);
        a->reloading = true;
        a->was_on = false;
        files.origin.era++;
        files.origin.journaled = false;
        return begin_load(a, &files.origin);
    }
    bool is_replaceable = !are_in_use && a->manifest.since_s == 0; /* no snapshot has the files' history */
    if (is_replaceable && snapshot_is_part(&files, &p->found) && aof_checkpoint_has_all_writes(a))
        p->found.origin.era = origin_next_era(&files.origin, files.bytes);
    if (are_in_use || !snapshot_continues(&files, &p->found)) part_from_files(a, &files, are_in_use);
    return true;
}

static bool start_with_preload(struct aof *a) {
    a->strange = a->reloading = !a->conf.appendonly; /* the old files stay, and nothing is journaled */
    return begin_load(a, &a->preload->origin);
}

bool aof_start(struct aof *a) {
    if (a->conf.appendonly && !aof_lock_at_start(a)) return false;
    if (!read_manifest(a) || !follow_moved_dir(a)) return false;
    meet_stray_files(a);
    if (!aof_preload_open(a)) return false;
    if (a->preload && !a->preload->is_own) return start_with_preload(a);
    aof_preload_close(a);
    return a->conf.appendonly ? start_with_files(a) : start_without_files(a);
}
