/* Finds the memory limit. A replica uses it to decide whether the data of a full sync fits beside its old
 * data, and server/observe/process/memory_watch.c whether maxmemory fits.
 *
 * /proc/self/cgroup names the process's control group. The lowest limit of that group and of its ancestors
 * counts. In a container the group's own files are usually at the root of the hierarchy. */
#include "server/repl/replica/memory_limit.h"
#include "common/base/num.h"
#include "common/io/io_file.h"
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define GROUPS_TEXT_MAX 4096

struct hierarchy {
    const char *marker; /* precedes the group's path in /proc/self/cgroup */
    const char *root, *file;
};

/* cgroup v2 and cgroup v1 */
static const struct hierarchy hierarchies[] = {
    {"\n0::", "/sys/fs/cgroup", "memory.max"},
    {":memory:", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"}};

/* The text gets a terminator, and is empty if the file cannot be read. */
static void read_text(struct io *io, const char *path, char *text, size_t room) {
    int fd = io_disk_open(io, path, O_RDONLY, 0);
    ssize_t len = fd < 0 ? 0 : io_disk_read(io, fd, text, room - 1, 0);
    if (fd >= 0) io_disk_close(io, fd);
    text[len < 0 ? 0 : len] = 0;
}

/* Returns UINT64_MAX if the file is missing or sets no limit. */
static uint64_t read_limit(struct io *io, const char *path) {
    char text[32];
    int64_t limit;
    read_text(io, path, text, sizeof(text));
    return num_parse_int64(text, strcspn(text, "\n"), &limit) && limit > 0 ? (uint64_t)limit : UINT64_MAX;
}

static uint64_t lowest_limit(struct io *io, const struct hierarchy *h, const char *groups) {
    const char *line = strstr(groups, h->marker), *group = line ? line + strlen(h->marker) : "";
    uint64_t lowest = UINT64_MAX;
    for (size_t len = strcspn(group, "\n") + 1; len-- > 0;) {
        if (len > 0 && group[len] != '/' && group[len] != '\n') continue;
        char path[GROUPS_TEXT_MAX + 64];
        snprintf(path, sizeof(path), "%s%.*s/%s", h->root, (int)len, group, h->file);
        uint64_t limit = read_limit(io, path);
        if (limit < lowest) lowest = limit;
    }
    return lowest;
}

uint64_t memory_of_machine_bytes(void) {
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t memory_limit_bytes(struct io *io) {
    char groups[GROUPS_TEXT_MAX] = "\n";
    read_text(io, "/proc/self/cgroup", groups + 1, sizeof(groups) - 1);
    uint64_t total = memory_of_machine_bytes();
    for (size_t i = 0; i < sizeof(hierarchies) / sizeof(*hierarchies); i++) {
        uint64_t limit = lowest_limit(io, &hierarchies[i], groups);
        if (limit < total) total = limit;
    }
    return total;
}
