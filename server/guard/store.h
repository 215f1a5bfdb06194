/* What a managed server must not forget: who it is, the record that it acts on, the epochs that it refuses.
 * It stands in torc.guard, beside the data.
 *
 *      next ── guard_store_write ─► a helper writes and syncs ─► now ─► done: only then anybody hears of it
 *
 * What is asked for while a helper writes goes with the next time. If the disk refuses, `next` is again what
 * `now` is. */
#ifndef TORC_GUARD_STORE_H
#define TORC_GUARD_STORE_H

#include "common/conf/conf_file.h"
#include "common/io/io_job.h"
#include "common/record/record.h"

struct durable_state {
    char member[RECORD_ID_LEN + 1]; /* "": nobody manages this server */
    uint64_t fence_epoch;           /* no link to, and no renewal of, a primary below this epoch */
    uint64_t primary_epoch;         /* the last epoch that it was to lead */
    bool synced;                    /* nothing is acknowledged here before it is on the disk */
    bool clean;                     /* it ended with all data in its files, which stands … */
    uint64_t clean_offset;          /* … there in the stream */
    struct buf record, bootstrap;   /* as texts; empty: none */
};

void durable_state_deinit(struct durable_state *k);
void durable_state_copy(struct durable_state *to, const struct durable_state *from);
void durable_state_print(const struct durable_state *k, struct buf *out);
/* `k` is zero-initialised. False: the reason is appended to *error. */
bool durable_state_parse(struct durable_state *k, struct slice text, struct buf *error);

struct guard_store {
    struct io *io; /* borrowed, as are the files */
    const struct conf_files *files;
    struct durable_state now, next; /* what is on the disk, and what shall be */
    uint64_t wanted, written;       /* numbers of writes: the last that was asked for, and that is over */
    struct buf folders[2];          /* where it is written: the folder of the start, and that of now */
    void (*done)(void *owner, const char *error); /* all up to `written` is over; NULL: and on the disk */
    void *owner;
    /* the helper's, while `busy` */
    struct io_job job;
    bool busy;
    uint64_t writing;
    struct durable_state taken;
    struct buf text, paths[2];
    bool ok;
    struct conf_error error;
};

/* Reads the file in `dir`; one that is not there is an empty one. False: it cannot be understood, for the
 * reason appended to *error. */
bool guard_store_open(struct guard_store *k, const char *dir, struct buf *error);
void guard_store_deinit(struct guard_store *k);
/* Writes `next`; returns the number of the write that will have it. */
uint64_t guard_store_write(struct guard_store *k);
/* The same at once, while the server ends: nobody is told. */
void guard_store_write_now(struct guard_store *k);
/* The file goes to another folder, and stays in the first: a start with either finds it. */
void guard_store_move(struct guard_store *k, const char *dir);

#endif
