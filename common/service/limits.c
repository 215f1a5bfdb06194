/* /proc/self/cgroup names the process's control group. The lowest limit of that group and of its ancestors
 * counts. In a container the group's own files are usually at the root of the hierarchy. */
#include "common/service/limits.h"
#include "common/base/num.h"
#include "common/base/slice.h"
#include "common/io/io_file.h"
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define GROUPS_TEXT_MAX 4096

struct hierarchy {
    const char *marker; /* precedes the group's path in /proc/self/cgroup */
    const char *root, *file;
    const char *period_file; /* of a CPU quota, whose period is the last number there */
};

/* cgroup v2 and cgroup v1 */
static const struct hierarchy memory_hierarchies[] = {
    {"\n0::", "/sys/fs/cgroup", "memory.max", NULL},
    {"\n0::", "/sys/fs/cgroup", "memory.high", NULL}, /* above it, the kernel throttles the process */
    {":memory:", "/sys/fs/cgroup/memory", "memory.limit_in_bytes", NULL},
    {0}};
static const struct hierarchy cpu_hierarchies[] = {
    {"\n0::", "/sys/fs/cgroup", "cpu.max", "cpu.max"},
    {":cpu,cpuacct:", "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us"},
    {":cpuacct,cpu:", "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us"},
    {":cpu:", "/sys/fs/cgroup/cpu", "cpu.cfs_quota_us", "cpu.cfs_period_us"},
    {0}};

/* The text gets a terminator, and is empty if the file cannot be read. */
static void read_text(struct io *io, const char *path, char *text, size_t room) {
    int fd = io_disk_open(io, path, O_RDONLY, 0);
    ssize_t len = fd < 0 ? 0 : io_disk_read(io, fd, text, room - 1, 0);
    if (fd >= 0) io_disk_close(io, fd);
    text[len < 0 ? 0 : len] = 0;
}

/* The first or the last word of a group's file. Returns 0 if the file is missing or sets no limit. */
static uint64_t read_number(struct io *io, const struct hierarchy *h, struct slice group, const char *file,
                            bool last) {
    char path[GROUPS_TEXT_MAX + 64], text[48];
    int64_t number;
    snprintf(path, sizeof(path), "%s%.*s/%s", h->root, (int)group.len, group.ptr, file);
    read_text(io, path, text, sizeof(text));
    const char *word = last && strchr(text, ' ') ? strchr(text, ' ') + 1 : text;
    return num_parse_int64(word, strcspn(word, " \n"), &number) && number > 0 ? (uint64_t)number : 0;
}

/* Returns bytes for a memory limit, and the percentage of one core for a CPU quota. */
static uint64_t read_limit(struct io *io, const struct hierarchy *h, struct slice group) {
    uint64_t limit = read_number(io, h, group, h->file, false);
    if (limit == 0 || h->period_file == NULL) return limit;
    uint64_t period = read_number(io, h, group, h->period_file, true);
    return period ? (limit * 100 + period - 1) / period : 0;
}

static uint64_t inode_of(struct io *io, const struct hierarchy *h, struct slice group) {
    char path[GROUPS_TEXT_MAX + 64];
    struct io_file_id file;
    snprintf(path, sizeof(path), "%s%.*s/%s", h->root, (int)group.len, group.ptr, h->file);
    return io_disk_identify(io, path, &file) == 0 ? file.number : 0;
}

/* Unless `inode` is NULL, it gets that of the file with the lowest limit. */
static uint64_t lowest_limit(struct io *io, const struct hierarchy *hierarchies, uint64_t lowest,
                             uint64_t *inode) {
    char groups[GROUPS_TEXT_MAX] = "\n";
    read_text(io, "/proc/self/cgroup", groups + 1, sizeof(groups) - 1);
    for (const struct hierarchy *h = hierarchies; h->marker; h++) {
        const char *line = strstr(groups, h->marker), *group = line ? line + strlen(h->marker) : "";
        for (size_t len = strcspn(group, "\n") + 1; len-- > 0;) {
            if (len > 0 && group[len] != '/' && group[len] != '\n') continue;
            uint64_t limit = read_limit(io, h, (struct slice){group, len});
            if (limit == 0 || limit > lowest) continue;
            lowest = limit;
            if (inode) *inode = inode_of(io, h, (struct slice){group, len});
        }
    }
    return lowest;
}

uint64_t limits_machine_memory_bytes(void) {
    return (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
}

uint64_t limits_memory_bytes(struct io *io) {
    return lowest_limit(io, memory_hierarchies, limits_machine_memory_bytes(), NULL);
}

uint64_t limits_memory_group(struct io *io) {
    uint64_t inode = 0;
    lowest_limit(io, memory_hierarchies, limits_machine_memory_bytes(), &inode);
    return inode;
}

void limits_boot_id(struct io *io, char *out, size_t size) {
    read_text(io, "/proc/sys/kernel/random/boot_id", out, size);
    out[strcspn(out, "\n")] = 0;
}

unsigned limits_cores(struct io *io) {
    cpu_set_t set;
    long cores =
        sched_getaffinity(0, sizeof(set), &set) == 0 ? CPU_COUNT(&set) : sysconf(_SC_NPROCESSORS_ONLN);
    return (unsigned)(lowest_limit(io, cpu_hierarchies, (uint64_t)cores * 100, NULL) + 99) / 100;
}

int limits_core_percent(struct io *io) {
    return (int)lowest_limit(io, cpu_hierarchies, 100, NULL);
}
