/* A replacement writes and syncs a temporary file with mode 0600, renames it, and syncs the folder. */
#include "common/io/io_private_file.h"
#include "common/io/io_file.h"
#include <fcntl.h>

int io_private_file_read(struct io *io, const char *folder, const char *name, struct buf *out) {
    struct buf path = {0};
    buf_printf(&path, "%s/%s", folder, name);
    int fd = io_disk_open(io, buf_cstr(&path), O_RDONLY | O_CLOEXEC, 0);
    buf_deinit(&path);
    if (fd < 0) return -fd;
    int64_t result = io_disk_size(io, fd);
    if (result > 0) {
        buf_reserve(out, (size_t)result);
        result = io_disk_read(io, fd, out->ptr + out->len, (size_t)result, 0);
        if (result > 0) out->len += (size_t)result;
    }
    io_disk_close(io, fd);
    return result < 0 ? (int)-result : 0;
}

static int64_t write_new(struct io *io, const char *path, struct slice content) {
    io_disk_unlink(io, path); /* a leftover file could have a wider mode */
    int fd = io_disk_open(io, path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) return fd;
    int64_t result = io_disk_write(io, fd, content.ptr, content.len, 0);
    if (result >= 0) result = io_disk_sync(io, fd, false);
    io_disk_close(io, fd);
    return result;
}

int io_private_file_replace(struct io *io, const char *folder, const char *name, struct slice content) {
    struct buf path = {0}, temporary = {0};
    buf_printf(&path, "%s/%s", folder, name);
    buf_printf(&temporary, "%s/%s.tmp", folder, name);
    int64_t result = write_new(io, buf_cstr(&temporary), content);
    if (result >= 0) result = io_disk_rename(io, buf_cstr(&temporary), buf_cstr(&path));
    if (result < 0) io_disk_unlink(io, buf_cstr(&temporary));
    if (result >= 0) result = io_disk_sync_dir(io, folder);
    buf_deinit(&path);
    buf_deinit(&temporary);
    return result < 0 ? (int)-result : 0;
}
