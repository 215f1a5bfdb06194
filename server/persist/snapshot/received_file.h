/* The snapshot of a full sync from a Torc primary, written to disk as it arrives. The save or rewrite that
 * follows the sync takes this file instead of encoding the data again (snapshot_adopt).
 *
 *      NONE ─► ARRIVING ─► ENDING ─► WRITTEN ─► ADOPTED ─► NONE
 *                 └──────────┴──────────┴─► DISCARDING ─► NONE
 *
 * The file only saves time: after any trouble it is discarded, and the data is saved from memory. */
#ifndef TORC_PERSIST_RECEIVED_FILE_H
#define TORC_PERSIST_RECEIVED_FILE_H

#include "common/io/io_job.h"
#include "server/persist/snapshot/snapshot_file.h"

enum received_state {
    RECEIVED_NONE,
    RECEIVED_ARRIVING,
    RECEIVED_ENDING,
    RECEIVED_WRITTEN, /* except for its checksum; not synced yet */
    RECEIVED_ADOPTED,
    RECEIVED_DISCARDING,
};

/* Zero-initialised is RECEIVED_NONE. */
struct received_file {
    enum received_state state;
    bool aof_base;
    struct buf waiting;
    struct io_job job;
    bool is_busy;
    int64_t submitted_us;
    /* These belong to the helper thread while `is_busy`. */
    struct buf writing;
    struct snapshot_file file;
    int version; /* of the RDB format */
};

struct received_conf {
    struct io *io; /* borrowed, as is the log */
    struct logger *log;
    const char *folder, *locked_name; /* copied; the temporary file is named after the locked one */
    struct origin origin;             /* replaces the primary's */
    bool aof_base, checksum;
};

void received_file_begin(struct received_file *f, const struct received_conf *conf);
/* These two do nothing unless the file is ARRIVING. */
void received_file_add(struct received_file *f, struct slice bytes);
void received_file_end(struct received_file *f);
/* Whether so much waits for the disk that the connection should stop reading. */
bool received_file_is_full(const struct received_file *f);
/* For how long its call to the disk has lasted, or 0. */
int64_t received_file_busy_us(const struct received_file *f);
/* Deletes the file unless it is ADOPTED. `reason` is logged unless it is NULL. */
void received_file_discard(struct received_file *f, const char *reason);
/* Makes it the temporary file of `to`. Release it when `to` is committed or discarded. */
void received_file_hand_over(struct received_file *f, struct snapshot_file *to);
void received_file_release(struct received_file *f);
/* At the start: deletes the file that a crash has left. */
void received_file_remove_stale(struct io *io, const char *folder, const char *locked_name);

#endif
