/* The source is loaded where it lies, and never changed. Only after that has succeeded does a helper touch
 * the server's own files:
 *
 *      copy the source under temporary names ─► move the old files to replaced-<time>/ ─► rename the copies
 *
 * The old manifest leaves first. The new one is stored last, with an empty increment for further writes.
 *
 * An option that stays in the configuration must not drop those writes at the next start. So a note is
 * written first, with the option and the times of the server's own snapshot and manifest. Once either file
 * has been written anew, the own files hold the backup, and the same option is passed over. */
#include "server/persist/aof/aof_preload.h"
#include "common/base/panic.h"
#include "server/persist/persist.h"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#define KIND_CHARS 4 /* "aof:" or "rdb:" */

bool aof_preload_validate(void *owner, const void *value, struct conf_error *err) {
    const char *text = *(char *const *)value;
    if (text == NULL) return true;
    if (strncmp(text, "aof:", KIND_CHARS) != 0 && strncmp(text, "rdb:", KIND_CHARS) != 0)
        return conf_fail(err, "argument must be in the format aof:<path> or rdb:<path>");
    if (text[KIND_CHARS] != '/' || strstr(text, "//") || strstr(text, "/./") || strstr(text, "/../"))
        return conf_fail(err, "preload-file needs a normalized absolute file path");
    const char *extension = strrchr(strrchr(text, '/'), '.');
    return (extension && extension[1]) || conf_fail(err, "preload-file must end with an extension");
}

static bool is_source(const struct aof *a, const char *path) {
    struct io_file_id source, file;
    return io_disk_identify(a->parts.io, a->conf.preload_file + KIND_CHARS, &source) == 0 &&
           io_disk_identify(a->parts.io, path, &file) == 0 && file.device == source.device &&
           file.number == source.number;
}

/* --- the note --- */

static char *note_path(const struct aof *a) {
    struct buf path = {0};
    char *snapshot = persist_file_path(a->parts.persist);
    buf_printf(&path, "%s.preloaded", snapshot);
    mem_free(snapshot);
    return (char *)buf_cstr(&path);
}

/* 0: there is none. */
static long long manifest_time_us(const struct aof *a) {
    struct io_file_id file;
    char *path = aof_path(a->place.folder, a->place.manifest);
    int error = io_disk_identify(a->parts.io, path, &file);
    mem_free(path);
    return error < 0 ? 0 : file.modified_us;
}

static int write_note(const struct aof *a) {
    const struct aof_place root = {.io = a->parts.io, .folder = a->place.root};
    struct buf text = {0};
    char *path = note_path(a);
    buf_printf(&text, "%lld %lld %s", (long long)a->parts.persist->found.file.modified_us,
               manifest_time_us(a), a->conf.preload_file);
    int fd = aof_file_create(&root, strrchr(path, '/') + 1, buf_slice(&text));
    int error = fd < 0 ? fd : io_disk_close(root.io, fd);
    if (error == 0) error = io_disk_sync_dir(root.io, root.folder);
    if (error < 0) log_warning(a->parts.log, "%s cannot be written: %s", path, strerror(-error));
    buf_deinit(&text);
    mem_free(path);
    return error;
}

static bool is_installed(const struct aof *a, const char *path) {
    const struct aof_place root = {.io = a->parts.io, .folder = a->place.root};
    long long snapshot_us = a->parts.persist->found.file.modified_us, manifest_us = manifest_time_us(a);
    struct buf text = {0};
    char *rest;
    aof_read_whole(&root, strrchr(path, '/') + 1, &text);
    bool has_new_file = strtoll(buf_cstr(&text), &rest, 10) != snapshot_us && snapshot_us;
    has_new_file |= strtoll(rest, &rest, 10) != manifest_us && manifest_us;
    bool is = has_new_file && *rest == ' ' && strcmp(rest + 1, a->conf.preload_file) == 0;
    buf_deinit(&text);
    return is;
}

static bool is_wanted(const struct aof *a) {
    char *path = note_path(a);
    bool was_loaded = a->conf.preload_file && is_installed(a, path);
    if (was_loaded)
        log_warning(a->parts.log,
                    "preload-file is ignored, because an earlier start has loaded %s. Remove the option. To "
                    "replace the data again, delete %s and restart",
                    a->conf.preload_file + KIND_CHARS, path);
    if (a->conf.preload_file == NULL && io_disk_exists(a->parts.io, path)) io_disk_unlink(a->parts.io, path);
    mem_free(path);
    return a->conf.preload_file && !was_loaded;
}

/* --- the source --- */

/* Returns NULL, or why the source cannot be loaded. */
static const char *read_source(struct aof_preload *p, const char *option) {
    struct file_head head = {0};
    int error = io_disk_identify(p->source.io, option + KIND_CHARS, &head.file);
    if (error < 0) return strerror(-error);
    if (!head.file.plain || head.file.size == 0) return "it is empty, or no file";
    const char *reason = NULL;
    if (option[0] == 'a' && strcmp(strrchr(option, '.'), ".manifest") == 0)
        reason = aof_manifest_load(&p->source, &p->manifest);
    else
        aof_manifest_set_base(&p->manifest, p->source.manifest, 1);
    aof_manifest_release_all(&p->manifest);
    aof_manifest_forget_obsolete(&p->manifest);
    if (reason || p->manifest.base.name == NULL)
        return reason || p->manifest.incr_count ? reason : "it names no file";
    char *base = aof_path(p->source.folder, p->manifest.base.name);
    /* Without a copy as the append-only file, the data parts from all files. */
    if (p->aof->conf.appendonly && file_head_read(p->source.io, base, &head) == 0) p->origin = head.origin;
    mem_free(base);
    return NULL;
}

bool aof_preload_open(struct aof *a) {
    if (!is_wanted(a)) return true;
    const char *path = a->conf.preload_file + KIND_CHARS, *slash = strrchr(path, '/');
    struct aof_preload *p = a->preload = mem_zalloc(sizeof(*p));
    p->aof = a;
    p->source = (struct aof_place){.io = a->parts.io,
                                   .folder = mem_strndup(path, (size_t)(slash - path)),
                                   .manifest = mem_strdup(slash + 1)};
    char *own = aof_path(a->place.folder, a->place.manifest);
    p->is_own = a->conf.appendonly && is_source(a, own);
    mem_free(own);
    const char *reason = read_source(p, a->conf.preload_file);
    if (reason)
        log_warning(a->parts.log, "Fatal error: the preload-file %s cannot be loaded: %s", path, reason);
    else if (!p->is_own)
        log_warning(a->parts.log,
                    "Loading %s instead of this server's own files. It must be whole, whatever "
                    "aof-load-truncated says",
                    path);
    return reason == NULL;
}

void aof_preload_close(struct aof *a) {
    struct aof_preload *p = a->preload;
    if (p == NULL) return;
    must(!p->has_job);
    aof_place_deinit(&p->source);
    aof_manifest_deinit(&p->manifest);
    mem_free(p->snapshot_path);
    mem_free(p);
    a->preload = NULL;
}

/* --- the installation; each step does nothing after an error --- */

static void each_file(struct aof_preload *p, const struct aof_manifest *m,
                      void (*step)(struct aof_preload *p, const char *name)) {
    if (m->base.name) step(p, m->base.name);
    for (int i = 0; i < m->incr_count; i++)
        step(p, m->incrs[i].name);
}

static void copy_in(struct aof_preload *p, const char *name) {
    struct buf temp = {0};
    char *from = aof_path(p->source.folder, name);
    buf_printf(&temp, "temp-preload-%s", name);
    if (p->error == 0) p->error = aof_file_copy(&p->aof->place, from, buf_cstr(&temp));
    buf_deinit(&temp);
    mem_free(from);
}

static void move_away(struct aof_preload *p, const char *name) {
    const struct aof_place *own = &p->aof->place;
    struct buf to = {0};
    char *from = aof_path(own->folder, name);
    if (p->error == 0 && io_disk_exists(own->io, from)) {
        buf_printf(&to, "%s/replaced-%lld", own->folder, p->time_us);
        p->error = io_disk_mkdir(own->io, buf_cstr(&to), 0755);
        buf_printf(&to, "/%s", name);
        if (p->error == 0) p->error = io_disk_rename(own->io, from, buf_cstr(&to));
        if (p->error == 0) log_notice(p->aof->parts.log, "A replaced file is kept as %s", buf_cstr(&to));
    }
    buf_deinit(&to);
    mem_free(from);
}

static void rename_copy(struct aof_preload *p, const char *name) {
    const struct aof_place *own = &p->aof->place;
    struct buf from = {0};
    char *to = aof_path(own->folder, name);
    buf_printf(&from, "%s/temp-preload-%s", own->folder, name);
    move_away(p, name);
    if (p->error == 0) p->error = io_disk_rename(own->io, buf_cstr(&from), to);
    buf_deinit(&from);
    mem_free(to);
}

/* The next start could take the snapshot for a later state of the same data. */
static void move_snapshot_away(struct aof_preload *p) {
    struct buf to = {0};
    buf_printf(&to, "%s.old-%lld", p->snapshot_path, p->time_us);
    if (p->error == 0 && io_disk_exists(p->source.io, p->snapshot_path) &&
        !is_source(p->aof, p->snapshot_path)) {
        p->error = io_disk_rename(p->source.io, p->snapshot_path, buf_cstr(&to));
        if (p->error == 0) p->error = io_disk_sync_dir(p->source.io, p->aof->place.root);
    }
    buf_deinit(&to);
}

static void install_work(struct io_job *job) {
    struct aof_preload *p = LIST_OWNER(job, struct aof_preload, job);
    const struct aof_place *own = &p->aof->place;
    p->error = aof_folder_make(own);
    each_file(p, &p->manifest, copy_in);
    move_away(p, own->manifest);
    each_file(p, &p->aof->manifest, move_away);
    for (int i = 0; i < p->aof->manifest.kept_count; i++)
        move_away(p, p->aof->manifest.kept[i].name);
    each_file(p, &p->manifest, rename_copy);
    move_snapshot_away(p);
    const char *increment = aof_manifest_new_incr(&p->manifest, own->prefix);
    move_away(p, increment);
    int fd = p->error ? p->error : aof_file_create(own, increment, SLICE(""));
    p->error = fd < 0 ? fd : io_disk_close(own->io, fd);
    if (p->error == 0) p->error = aof_manifest_store(own, &p->manifest);
}

static void install_done(struct io_job *job) {
    LIST_OWNER(job, struct aof_preload, job)->has_job = false;
}

enum aof_load_state aof_preload_install(struct aof *a) {
    struct aof_preload *p = a->preload;
    bool persists = a->conf.appendonly || a->parts.persist->conf.save.count;
    if (!p->has_begun && write_note(a) < 0 && persists) return AOF_LOAD_FAILED;
    if (!a->conf.appendonly) return AOF_LOAD_DONE;
    if (!p->has_begun) {
        p->has_begun = p->has_job = true;
        p->time_us = io_wall_us(a->parts.io);
        p->snapshot_path = persist_file_path(a->parts.persist);
        io_job_submit(a->parts.io, &p->job, IO_LANE_DISK, install_work, install_done);
    }
    if (p->has_job) return AOF_LOAD_WAITS;
    if (p->error) {
        log_warning(a->parts.log, "Fatal error: the preload-file cannot be copied to %s: %s", a->place.folder,
                    strerror(-p->error));
        return AOF_LOAD_FAILED;
    }
    aof_manifest_deinit(&a->manifest);
    aof_manifest_copy(&a->manifest, &p->manifest);
    return AOF_LOAD_DONE;
}
