/* The files of portions: how a source is split into them, and how their snapshots become one file.
 *
 *                 ┌─► base, increment ─► a temporary server ─► dump.rdb ─┐
 *      source ────┤                                                      ├─► shard-1.rdb
 *                 └─► base, increment ─► a temporary server ─► dump.rdb ─┘
 *
 * Each portion gets all that is not a key, such as functions and indexes, and the result has that of the
 * first. */
#ifndef TORC_CTL_BACKUP_PORTION_FILES_H
#define TORC_CTL_BACKUP_PORTION_FILES_H

#include "ctl/backup/portions.h"
#include "ctl/transfer/backup_folder.h"
#include "ctl/transfer/scratch.h"

#define BATCH_PORTIONS_MAX 32

/* The portions that one read of the source fills. Each begins where the one before it ends. */
struct portion_batch {
    struct portion portions[BATCH_PORTIONS_MAX];
    struct scratch folders[BATCH_PORTIONS_MAX]; /* open */
    unsigned count;
};

/* Fails as past_read_source does. */
bool portion_batch_fill(struct portion_batch *batch, struct portions *p, struct past *past);

/* Zero it, and call backup_output_begin. These functions call ctl_error before they return false. */
struct joined_snapshot {
    struct backup_output output;
    struct key_counts counts;
    unsigned count;             /* of the snapshots that were added */
    int first_version, version; /* the RDB version in the file's header; the one that its records need */
    bool is_whole, has_keys;    /* of the snapshot that is being added */
    struct buf unwritten;
    uint64_t crc;
};

/* `slots` only chooses the keys that are counted. */
bool joined_snapshot_add(struct joined_snapshot *j, const struct portion *portion, const char *path,
                         const struct slot_set *slots);
/* Without `keep`, it removes the file. Returns whether the file was kept. */
bool joined_snapshot_end(struct joined_snapshot *j, bool keep);

#endif
