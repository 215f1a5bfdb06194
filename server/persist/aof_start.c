/* What a start finds in its folder, and which of it is loaded. No start begins with less than there is, and
 * none writes over what it did not load.
 *
 *      appendonly yes:   what the manifest names
 *                        else the single file of Redis before 7, which becomes the base
 *                        else a base whose manifest is gone, with its increments
 *                        else the snapshot, which becomes the base
 *                        else nothing
 *      appendonly no:    the snapshot (persist.c)
 *
 * Where snapshot and append-only file say that they hold the same data (origin.h), the later one is loaded,
 * whatever appendonly says: somebody may have turned it on or off between two starts. */
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/persist/aof_int.h"
#include "server/persist/aof_load.h"
#include "server/persist/persist.h"
#include "server/persist/stray_files.h"
#include <errno.h>

#define END_US  2000000  /* files that a server left at its end may be so far apart; */
#define NEAR_US 60000000 /* and those of Redis, which writes its snapshot last */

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
                    "Fatal error: the append only file moved to %s with dir, and is not there. Bring that "
                    "folder back, "
                    "or remove the link %s/%s to go on without.",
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

/* Somebody changed dir while the server ran, and it is now started with the old one, or the other way round.
 */
static bool find_place(struct aof *a) {
    if (!aof_place_forward(&a->place, &a->manifest)) return true;
    log_notice(a->parts.log, "The append only file is in %s", a->place.folder);
    if (!a->conf.appendonly) return true;
    struct buf why = {0};
    bool ok = aof_come_home(a, &why);
    if (!ok) log_warning(a->parts.log, "Fatal error: %s", buf_cstr(&why));
    buf_deinit(&why);
    return ok;
}

static bool names_files(const struct aof *a) {
    return a->manifest.base.name || a->manifest.incr_count;
}

static bool exists_in(struct aof *a, const char *folder, const char *name) {
    char *path = aof_path(folder, name);
    bool exists = io_disk_exists(a->parts.io, path);
    mem_free(path);
    return exists;
}

/* The single file of Redis before 7 becomes the base. The manifest comes first, so that an interrupted
 * upgrade is gone on with. */
static int upgrade(struct aof *a) {
    struct aof_place *p = &a->place;
    bool found = names_files(a);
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
    struct buf names;
};

/* "<prefix>.<seq>.<kind>": its number, or 0. */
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
    if (base == 0 && incr == 0) return;
    buf_printf(&s->names, "%s%s", s->names.len ? ", " : "", name);
    if (base) s->bases++;
    if (base > s->found.base_seq) aof_manifest_set_base(&s->found, name, base);
    if (incr) aof_manifest_add_incr(&s->found, name, incr);
}

/* A manifest names files before anybody relies on them, and forgets them before they are deleted. So without
 * one there is either nothing that was promised, or somebody lost it. One base and all increments are what it
 * said; new files never get the names of what is there. */
static bool find_strays(struct aof *a) {
    struct stray s = {.aof = a};
    io_disk_list(a->parts.io, a->place.folder, note_stray, &s);
    bool ok = s.bases < 2;
    if (!ok)
        log_warning(
            a->parts.log,
            "Fatal error: the manifest %s/%s is gone, and several files could be the base: %s. Put the "
            "manifest back, or move the files away that do not belong to the latest one.",
            a->place.folder, a->place.manifest, buf_cstr(&s.names));
    else if (s.bases)
        log_warning(a->parts.log, "The manifest %s/%s is gone. It is made anew of what is there: %s.",
                    a->place.folder, a->place.manifest, buf_cstr(&s.names));
    else if (s.found.incr_count)
        log_warning(a->parts.log,
                    "No manifest names %s in %s, and they cannot be loaded without a base. They stay as they "
                    "are.",
                    buf_cstr(&s.names), a->place.folder);
    if (ok && s.bases == 0) aof_manifest_drop_files(&s.found, 0);
    if (ok) aof_manifest_take(a, &s.found);
    if (ok && s.bases) {
        int error = aof_manifest_store(&a->place, &a->manifest);
        if (error < 0) log_warning(a->parts.log, "Fatal error: it cannot be written: %s", strerror(-error));
        ok = error == 0;
    }
    aof_manifest_deinit(&s.found);
    buf_deinit(&s.names);
    return ok;
}

/* --- snapshot and append-only file --- */

struct held {
    struct origin origin;
    int64_t modified_us; /* the latest of all files */
};

/* What the files of the manifest tell. */
static struct held look_at_files(struct aof *a) {
    const struct aof_manifest *m = &a->manifest;
    struct held held = {0};
    for (int i = -1; i < m->incr_count; i++) {
        const char *name = i < 0 ? m->base.name : m->incrs[i].name;
        struct file_head head = {0};
        if (name == NULL) continue;
        char *path = aof_path(a->place.folder, name);
        if (i < 0)
            file_head_read(a->parts.io, path, &head);
        else
            io_disk_identify(a->parts.io, path, &head.file);
        mem_free(path);
        if (i < 0) held.origin = head.origin;
        if (head.file.modified_us > held.modified_us) held.modified_us = head.file.modified_us;
    }
    return held;
}

static bool snapshot_is_later(const struct held *files, const struct file_head *snapshot) {
    return origin_same(&files->origin, &snapshot->origin) && snapshot->origin.era > files->origin.era &&
           files->modified_us <= snapshot->file.modified_us + END_US; /* Redis did not go on in them */
}

static bool files_are_later(const struct held *files, const struct file_head *snapshot) {
    return origin_same(&files->origin, &snapshot->origin) && snapshot->origin.era <= files->origin.era &&
           files->modified_us > snapshot->file.modified_us;
}

/* The snapshot becomes the base, by a copy (people write over their dump.rdb), and is loaded as such. Files
 * that it is later than become history. */
struct aof_adoption {
    struct io_job job;
    struct aof *aof;
    char *path; /* owned */
    int error;
    bool copied;
};

static void adopt_work(struct io_job *job) {
    struct aof_adoption *adoption = LIST_OWNER(job, struct aof_adoption, job);
    const struct aof *a = adoption->aof;
    adoption->error = aof_folder_make(&a->place);
    if (adoption->error == 0)
        adoption->error = aof_file_copy(&a->place, adoption->path, a->manifest.base.name);
}

static void adopt_done(struct io_job *job) {
    LIST_OWNER(job, struct aof_adoption, job)->copied = true;
}

static void adopt_snapshot(struct aof *a) {
    struct aof_adoption *adoption = a->adoption = mem_zalloc(sizeof(*adoption));
    bool later = names_files(a);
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

/* Whether a snapshot that is not loaded holds nothing else than the files: then the next one takes its place.
 * Of what Redis wrote, its time tells, and the number of keys. */
static void note_beside(struct aof *a, const struct held *files, const struct file_head *snapshot) {
    bool told = files->origin.id[0];
    a->beside =
        told ? origin_same(&files->origin, &snapshot->origin)
             : snapshot->origin.journaled || (snapshot->origin.id[0] == 0 && snapshot->has_keys &&
                                              snapshot->file.modified_us <= files->modified_us + NEAR_US);
    a->beside_keys = snapshot->origin.id[0] ? 0 : snapshot->keys;
}

void aof_meet_snapshot(struct aof *a) {
    struct persist *p = a->parts.persist;
    if (a->beside && keyspace_count(a->parts.keyspace) >= a->beside_keys) p->known = p->found.file;
    a->beside = false;
}

/* --- the start --- */

static bool begin_load(struct aof *a, const struct origin *origin) {
    struct persist *p = a->parts.persist;
    if (origin->id[0])
        p->origin = *origin;
    else
        origin_generate(&p->origin, &a->parts.keyspace->rng);
    a->load = aof_load_create(a, &a->manifest);
    if (a->load) a->state = AOF_LOADING;
    return a->load;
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
    int error = upgrade(a);
    if (error < 0) log_warning(a->parts.log, "Error upgrading the AOF: %s", strerror(-error));
    if (error < 0 || (!names_files(a) && !find_strays(a))) return false;
    struct held files = look_at_files(a);
    bool adopts = snapshot->file.plain && (!names_files(a) || snapshot_is_later(&files, snapshot));
    if (adopts) {
        adopt_snapshot(a);
        return true;
    }
    if (!names_files(a)) stray_files_log(a->parts.io, a->parts.log, a->place.root);
    if (snapshot->file.plain) note_beside(a, &files, snapshot);
    return begin_load(a, &files.origin);
}

/* appendonly is no: the snapshot is loaded, by whom it belongs to. */
static bool start_without_files(struct aof *a) {
    struct persist *p = a->parts.persist;
    if (!names_files(a)) return true;
    struct held files = look_at_files(a);
    bool same = origin_same(&files.origin, &p->found.origin), later = files_are_later(&files, &p->found);
    a->strange = !same;
    if (same) p->least_era = ++files.origin.era; /* memory, and snapshots of it, go on alone from here */
    if (later) {
        log_notice(
            a->parts.log,
            "The append only file in %s is later than the snapshot of the same data: it is loaded, and not "
            "written any more, since appendonly is no",
            a->place.folder);
        a->reloading = true;
        a->was_on = false;
        return begin_load(a, &files.origin);
    }
    if (!p->found.file.plain)
        log_warning(
            a->parts.log,
            "There is an append only file in %s, which is not loaded because appendonly is no, and no "
            "snapshot: the server begins EMPTY. To have the data, start with appendonly yes",
            a->place.folder);
    return true;
}

bool aof_start(struct aof *a) {
    if (a->conf.appendonly && !aof_lock_at_start(a)) return false;
    if (!read_manifest(a) || !find_place(a)) return false;
    return a->conf.appendonly ? start_with_files(a) : start_without_files(a);
}
