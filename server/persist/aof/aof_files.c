/* See aof_files.h. A manifest never names a file whose bytes are not durable: files are synced first, then
 * the new manifest is written beside the old one, synced, renamed over it, and the folder is synced. */
#include "server/persist/aof/aof_files.h"
#include "common/base/mem.h"
#include "server/persist/aof/aof_room.h"
#include <errno.h>
#include <fcntl.h>

#define FILE_MODE   0644
#define FOLDER_MODE 0755
#define PIECE       (1 << 20)
#define LINKS_MAX   40

char *aof_path(const char *folder, const char *name) {
    struct buf path = {0};
    buf_printf(&path, "%s/%s", folder, name);
    return (char *)buf_cstr(&path); /* the buffer's memory, for mem_free */
}

void aof_place_init(struct aof_place *p, struct io *io, const char *root, const char *folder,
                    const char *prefix) {
    struct buf manifest = {0};
    buf_printf(&manifest, "%s.manifest", prefix);
    *p = (struct aof_place){.io = io,
                            .root = mem_strdup(root),
                            .folder = aof_path(root, folder),
                            .prefix = mem_strdup(prefix),
                            .manifest = (char *)buf_cstr(&manifest)};
}

void aof_place_deinit(struct aof_place *p) {
    mem_free(p->root);
    mem_free(p->folder);
    mem_free(p->prefix);
    mem_free(p->manifest);
    *p = (struct aof_place){0};
}

char *aof_real_path(const struct aof_place *p, const char *name) {
    char *path = aof_path(p->folder, name);
    for (int i = 0; i < LINKS_MAX; i++) {
        struct buf target = {0};
        if (io_disk_readlink(p->io, path, &target) < 0) {
            buf_deinit(&target);
            break;
        }
        mem_free(path);
        path = (char *)buf_cstr(&target);
    }
    return path;
}

/* Cuts the last part of a path off. */
static void cut_name(char *path) {
    char *slash = strrchr(path, '/');
    if (slash) *(slash == path ? slash + 1 : slash) = 0;
}

bool aof_place_forward(struct aof_place *p, const struct aof_manifest *m) {
    const char *last = aof_manifest_last(m);
    char *real = aof_real_path(p, p->manifest);
    cut_name(real);
    char *beside = last ? aof_path(real, last) : NULL;
    bool elsewhere = beside && io_disk_exists(p->io, beside) && strcmp(real, p->folder) != 0;
    if (elsewhere) {
        mem_free(p->folder);
        mem_free(p->root);
        p->folder = mem_strdup(real);
        p->root = mem_strdup(real);
        cut_name(p->root);
    }
    mem_free(beside);
    mem_free(real);
    return elsewhere;
}

bool aof_place_is_lost(const struct aof_place *p, struct buf *target) {
    char *path = aof_path(p->folder, p->manifest);
    bool is = !io_disk_exists(p->io, path) && io_disk_readlink(p->io, path, target) == 0;
    mem_free(path);
    return is;
}

int aof_folder_make(const struct aof_place *p) {
    if (io_disk_exists(p->io, p->folder)) return 0;
    int error = io_disk_mkdir(p->io, p->folder, FOLDER_MODE);
    return error < 0 ? error : io_disk_sync_dir(p->io, p->root);
}

static int open_in(const struct aof_place *p, const char *name, int flags) {
    char *path = aof_path(p->folder, name);
    int fd = io_disk_open(p->io, path, flags, FILE_MODE);
    mem_free(path);
    return fd;
}

int aof_file_create(const struct aof_place *p, const char *name, struct slice content) {
    int fd = open_in(p, name, O_RDWR | O_CREAT | O_TRUNC);
    if (fd < 0) return fd;
    ssize_t error = content.len ? io_disk_write(p->io, fd, content.ptr, content.len, 0) : 0;
    if (error >= 0) error = io_disk_sync(p->io, fd, false);
    if (error >= 0) return fd;
    io_disk_close(p->io, fd);
    return (int)error;
}

static int open_with_size(const struct aof_place *p, const char *name, int flags, int64_t *size) {
    int fd = open_in(p, name, flags);
    if (fd < 0) return fd;
    *size = io_disk_size(p->io, fd);
    if (*size > 0) *size = aof_room_begin(p->io, fd, *size);
    if (*size >= 0) return fd;
    io_disk_close(p->io, fd);
    return (int)*size;
}

int aof_file_open(const struct aof_place *p, const char *name, int64_t *size) {
    return open_with_size(p, name, O_RDWR, size);
}

int aof_file_open_to_read(const struct aof_place *p, const char *name, int64_t *size) {
    int fd = aof_file_open(p, name, size);
    return fd == -EACCES || fd == -EROFS ? open_with_size(p, name, O_RDONLY, size) : fd;
}

int aof_manifest_store_or(const struct aof_place *p, const struct aof_manifest *m, bool *unknown) {
    struct buf text = {0}, temp = {0};
    aof_manifest_print(m, &text);
    buf_printf(&temp, "temp-%s", p->manifest);
    int error = aof_file_create(p, buf_cstr(&temp), buf_slice(&text));
    if (error >= 0) {
        io_disk_close(p->io, error);
        char *from = aof_path(p->folder, buf_cstr(&temp)), *to = aof_path(p->folder, p->manifest);
        error = io_disk_rename(p->io, from, to);
        if (error < 0) io_disk_unlink(p->io, from);
        mem_free(from);
        mem_free(to);
    }
    if (error >= 0) {
        error = io_disk_sync_dir(p->io, p->folder);
        *unknown = error < 0;
    }
    buf_deinit(&text);
    buf_deinit(&temp);
    return error < 0 ? error : 0;
}

int aof_manifest_store(const struct aof_place *p, const struct aof_manifest *m) {
    bool unknown;
    return aof_manifest_store_or(p, m, &unknown);
}

int aof_read_whole(const struct aof_place *p, const char *name, struct buf *out) {
    int64_t size;
    int fd = open_in(p, name, O_RDONLY);
    if (fd < 0) return fd;
    size = io_disk_size(p->io, fd);
    ssize_t n = size;
    if (size > 0) {
        buf_reserve(out, (size_t)size);
        n = io_disk_read(p->io, fd, out->ptr + out->len, (size_t)size, 0);
        if (n > 0) out->len += (size_t)n;
    }
    io_disk_close(p->io, fd);
    return n < 0 ? (int)n : 0;
}

const char *aof_manifest_load(const struct aof_place *p, struct aof_manifest *m) {
    struct buf text = {0};
    struct aof_manifest_error err = {0};
    int error = aof_read_whole(p, p->manifest, &text);
    const char *reason = error == 0 || error == -ENOENT ? NULL : strerror(-error);
    if (error == 0 && !aof_manifest_parse(m, buf_slice(&text), &err)) reason = err.reason;
    buf_deinit(&err.text);
    buf_deinit(&text);
    return reason;
}

static ssize_t copy_rest(const struct aof_place *p, int from_fd, int to_fd, int64_t from, int64_t size) {
    char *room = mem_alloc(PIECE);
    ssize_t n = 0;
    for (int64_t at = from; at < size && n >= 0; at += n) {
        n = io_disk_read(p->io, from_fd, room, size - at < PIECE ? (size_t)(size - at) : PIECE, at);
        if (n == 0) break;
        if (n > 0) n = io_disk_write(p->io, to_fd, room, (size_t)n, at - from);
    }
    mem_free_sized(room, PIECE);
    return n < 0 ? n : io_disk_sync(p->io, to_fd, false);
}

int aof_manifest_set_aside(const struct aof_place *p, struct logger *log) {
    struct buf text = {0}, aside = {0};
    struct io_file_id file;
    char *path = aof_path(p->folder, p->manifest);
    int error = io_disk_identify(p->io, path, &file);
    mem_free(path);
    if (error == 0) error = aof_read_whole(p, p->manifest, &text);
    if (error == 0) {
        /* With the manifest's own time, a start that fails again and again makes only one copy. */
        buf_printf(&aside, "%s.old-%lld", p->manifest, (long long)file.modified_us);
        error = aof_file_create(p, buf_cstr(&aside), buf_slice(&text));
        if (error >= 0) error = io_disk_close(p->io, error);
        if (error == 0)
            log_warning(
                log,
                "The append only file that was in %s is not deleted: its manifest is now %s. Remove it and "
                "the files that it names when nobody wants them.",
                p->folder, buf_cstr(&aside));
    }
    buf_deinit(&text);
    buf_deinit(&aside);
    return error == -ENOENT ? 0 : error;
}

int aof_file_copy(const struct aof_place *p, const char *path, const char *name) {
    int from = io_disk_open(p->io, path, O_RDONLY, 0);
    if (from < 0) return from;
    int to = aof_file_create(p, name, (struct slice){NULL, 0});
    ssize_t error = to < 0 ? to : copy_rest(p, from, to, 0, io_disk_size(p->io, from));
    if (to >= 0) io_disk_close(p->io, to);
    io_disk_close(p->io, from);
    return error < 0 ? (int)error : 0;
}

void aof_obsolete_delete(const struct aof_place *p, const struct aof_manifest *m) {
    for (int i = 0; i < m->obsolete_count; i++) {
        char *path = aof_path(p->folder, m->obsolete[i].name), *real = aof_real_path(p, m->obsolete[i].name);
        if (strcmp(path, real) != 0) io_disk_unlink(p->io, real); /* the file moved with dir (aof_follow.c) */
        io_disk_unlink(p->io, path);
        mem_free(path);
        mem_free(real);
    }
}

int aof_set_aside(const struct aof_place *p, const char *name, const char *aside, int64_t from,
                  int64_t size) {
    int fd = open_in(p, name, O_RDWR);
    if (fd < 0) return fd;
    int to = aof_file_create(p, aside, (struct slice){NULL, 0});
    ssize_t error = to;
    if (to >= 0) {
        error = copy_rest(p, fd, to, from, size);
        io_disk_close(p->io, to);
    }
    if (error >= 0) error = io_disk_sync_dir(p->io, p->folder);
    if (error >= 0) error = io_disk_truncate(p->io, fd, from);
    if (error >= 0) error = io_disk_sync(p->io, fd, false);
    io_disk_close(p->io, fd);
    return error < 0 ? (int)error : 0;
}
