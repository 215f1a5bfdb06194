/* Measures the file systems of `dir` and `disk-dir`, and what this server's files will need there
 * (common/memory/space.h). A server without files measures nothing. */
#ifndef TORC_PERSIST_SPACE_WATCH_H
#define TORC_PERSIST_SPACE_WATCH_H

#include "common/memory/space.h"
#include "server/module/module.h"

struct aof;
struct compression;
struct disk_owner;
struct space_probe;

struct space_watch {
    /* borrowed */
    struct aof *aof;
    struct disk_owner *disk;
    const struct compression *compression;

    /* The latest snapshot or base had `file_bytes` for data of `data_bytes`. 0: no data is loaded yet. */
    uint64_t file_bytes, data_bytes;
    uint64_t begun_data_bytes; /* the data's size when the running snapshot or rewrite began; 0: none runs */
    uint64_t saves, rewrites;  /* the counts of those that have been measured */

    struct space_probe *probe; /* owned; NULL unless a probe is running */
    int64_t probed_us;
    uint64_t probed_changes;
    struct space found[2];
    unsigned found_count;
    struct buf set_aside_files;
    uint64_t kept_excess_bytes; /* this many bytes of the history's files must be deleted */
    bool has_warned_of_files;
    uint64_t warned_maxdisk;
};

void space_watch_init(struct space_watch *w, struct aof *aof, struct disk_owner *disk,
                      const struct compression *compression);
void space_watch_deinit(struct space_watch *w); /* waits for a probe */

extern const struct module space_watch_module;

#endif
