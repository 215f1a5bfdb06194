/* The two resources that a machine's servers share (server/memory/lending), and their names. */
#ifndef TORC_MEMORY_RESOURCE_H
#define TORC_MEMORY_RESOURCE_H

#include <string.h>

enum resource { RESOURCE_MEMORY, RESOURCE_DISK, RESOURCES };

#define RESOURCE_RESERVE_PARTS 32 /* caches evict to keep one part in so many of a machine's total free */
/* A cache that shares a disk accepts a lower maxdisk even if its values need this many times that space. When
 * shards are added, the cache may fill their shares before the older shards' shares are lowered. */
#define CACHE_DISK_DIVISOR_MAX 2

struct resource_names {
    const char *noun;
    const char *key, *option; /* the limit of a machine in the deployment file, and that of a server */
    /* A line of the configuration with this prefix makes the option a share of the machine. The line is a
     * comment, because older releases must start with the file. */
    const char *mark;
    const char *ledger_prefix; /* starts this resource's lines in CONF_LEDGER_NAME */
    const char *total_field;   /* the INFO field with the machine's total, shown while the server lends */
};

static inline struct resource_names resource_names(enum resource r) {
    static const struct resource_names all[RESOURCES] = {
        {"memory", "memory", "maxmemory", "#lend-memory", "server ", "machine_maxmemory"},
        {"disk", "maxdisk", "maxdisk", "#lend-disk", "disk ", "machine_maxdisk"}};
    return all[r];
}

static inline bool resource_is_marked(enum resource r, const char *configuration) {
    const char *mark = resource_names(r).mark;
    for (const char *at = configuration; (at = strchr(at, '\n')); at++)
        if (strncmp(at + 1, mark, strlen(mark)) == 0) return true;
    return false;
}

#endif
