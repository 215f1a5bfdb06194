/* See leftovers.h. */
#include "server/persist/files/leftovers.h"
#include "server/rdb/rdb_format.h"
#include <fcntl.h>
#include <string.h>

struct search {
    struct io *io;
    struct logger *log;
    const char *folder, *name;
    const struct origin *saved;
};

static bool differs_only_in_pid(const char *name, const char *model) {
    static const char digits[] = "0123456789";
    size_t at = strcspn(model, digits);
    if (strncmp(name, model, at) != 0) return false;
    size_t len = strspn(name + at, digits);
    return len && strcmp(name + at + len, model + at + strspn(model + at, digits)) == 0;
}

/* A file that cannot be read may be complete. */
static bool is_unfinished(struct io *io, int fd, int64_t size) {
    uint8_t opcode;
    return io_disk_read(io, fd, &opcode, 1, size - RDB_CHECKSUM_LEN - 1) == 1 && opcode != RDB_EOF;
}

static void remove_if_abandoned(const struct search *s, const char *path) {
    struct file_head head;
    if (file_head_read(s->io, path, &head) < 0 || head.origin.id[0] == '\0') return;
    int fd = io_disk_open(s->io, path, O_RDWR, 0); /* NFS locks only a writable descriptor */
    if (fd < 0) return;
    bool is_useless =
        (s->saved && origin_same(&head.origin, s->saved)) || is_unfinished(s->io, fd, head.file.size);
    if (is_useless && io_disk_lock(s->io, fd) == 0 && io_disk_unlink(s->io, path) == 0)
        log_notice(s->log, "Removed %s, a temporary file of an earlier process (%lld bytes)", path,
                   (long long)head.file.size);
    io_disk_close(s->io, fd);
}

static void visit(void *search, const char *name) {
    const struct search *s = search;
    struct buf path = {0};
    if (!differs_only_in_pid(name, s->name) || (s->saved && strcmp(name, s->name) == 0)) return;
    buf_printf(&path, "%s/%s", s->folder, name);
    remove_if_abandoned(s, buf_cstr(&path));
    buf_deinit(&path);
}

void leftovers_remove(struct io *io, struct logger *log, const char *folder, const char *name,
                      const struct origin *saved) {
    io_disk_list(io, folder, visit, &(struct search){io, log, folder, name, saved});
}
