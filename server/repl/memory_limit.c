/* Finds the memory limit. A replica uses it to decide whether the data of a full sync fits beside its old
 * data. */
#include "server/repl/memory_limit.h"
#include "common/base/num.h"
#include "common/io/io_file.h"
#include <fcntl.h>
#include <unistd.h>

/* A container's memory limit, under cgroup v2 and cgroup v1. */
static const char *const limits[] = {"/sys/fs/cgroup/memory.max",
                                     "/sys/fs/cgroup/memory/memory.limit_in_bytes"};

/* Returns UINT64_MAX if the file is missing or sets no limit. */
static uint64_t read_limit(struct io *io, const char *path) {
    char text[32];
    int64_t limit;
    int fd = io_disk_open(io, path, O_RDONLY, 0);
    if (fd < 0) return UINT64_MAX;
    ssize_t len = io_disk_read(io, fd, text, sizeof(text), 0);
    io_disk_close(io, fd);
    while (len > 0 && text[len - 1] == '\n')
        len--;
    return len > 0 && num_parse_int64(text, (size_t)len, &limit) && limit > 0 ? (uint64_t)limit : UINT64_MAX;
}

uint64_t memory_limit_bytes(struct io *io) {
    uint64_t total = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    for (size_t i = 0; i < sizeof(limits) / sizeof(*limits); i++) {
        uint64_t limit = read_limit(io, limits[i]);
        if (limit < total) total = limit;
    }
    return total;
}
