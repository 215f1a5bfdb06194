/* Group commit: what was journaled becomes safe in a file, a group at a time, without anybody waiting for the
 * disk.
 *
 *      units ──► open ──(end of a turn, nothing in flight)──► flight ──► written ──► synced
 *               collects                                      at an explicit offset
 *
 *      position:  ─── synced ─── written ─── end of flight ─── appended ──►
 *
 * The invariants stand in README.md. Who owns the journal is told when what is safe has moved, when the disk
 * fails and when it is back. */
#ifndef TORC_PERSIST_JOURNAL_H
#define TORC_PERSIST_JOURNAL_H

#include "common/io/io_file.h"
#include "server/persist/aof/aof_room.h"
#include "server/persist/files/aof_format.h"

enum journal_policy { JOURNAL_SYNC_NEVER, JOURNAL_SYNC_EVERYSEC, JOURNAL_SYNC_ALWAYS };

enum journal_state {
    JOURNAL_CLOSED,  /* no file: what is appended waits */
    JOURNAL_IDLE,    /* nothing in flight */
    JOURNAL_DELAYED, /* DEBUG AOF-FLUSH-SLEEP holds the flight */
    JOURNAL_FLYING,
    JOURNAL_CUTTING, /* what a failed write left is taken off the file */
    JOURNAL_WAITING, /* for the next try */
    JOURNAL_BROKEN,  /* a sync failed: the file is not used again */
};

struct journal_events {
    void *owner;
    void (*moved)(void *owner); /* journal_safe may have grown */
    void (*failed)(void *owner, int error, bool broken);
    void (*recovered)(void *owner); /* a group was written again after a failure */
    /* After each sync: whether a start would find the file. If not, it is broken: failed, with ESTALE. */
    bool (*in_place)(void *owner);
    /* The last group of this file has been taken (journal_rotate): what is appended from now on belongs to
     * the next one. Called between units. */
    void (*sealed)(void *owner);
    /* … and is written and synced: journal_open the next. */
    void (*rotated)(void *owner);
    /* Where the data stands in the stream that replicas follow. */
    void (*point)(void *owner, struct stream_point *out);
};

struct journal {
    struct io *io;
    const struct journal_events *events; /* borrowed */
    enum journal_policy policy;
    enum journal_state state;
    int fd;                                     /* borrowed; -1: none */
    int64_t size;                               /* of the file up to the end of its last good group */
    int64_t groups_size;                        /* up to the end of the last that is not empty */
    int64_t durable_size, sync_size, told_size; /* synced; by the sync under way; what the latest line says */
    int64_t delay_us;

    struct buf open, flight;
    size_t kept_bytes; /* an empty buffer that is larger is freed; follows the size of recent groups */
    int db, open_db;   /* selected at the end of `open`, at its beginning; -1: none yet */
    bool in_exec;
    struct aof_point told;       /* the latest of this file */
    int64_t time_s, open_time_s; /* of the latest annotation; of the one before `open`, 0: none */
    char line[AOF_GROUP_MAX + 32];
    struct iovec parts[2];
    size_t flight_bytes; /* with its line */
    struct io_file_op write_op, sync_op;
    struct io_job cut_job;
    struct aof_room room;
    bool in_room;                  /* the flight goes there */
    struct io_timer timer, second; /* of the state; of everysec */
    bool syncing, syncs_with_write;
    enum { JOURNAL_STAYS, JOURNAL_ROTATE_ASKED, JOURNAL_ROTATING, JOURNAL_HOLDS } rotation;

    /* When to take off (journal.c, "company"): records in `open`, in flight, come since the last landing; how
     * many are waited for, and until when. */
    unsigned open_units, flight_units, back_units, gather_units;
    bool returning; /* what landed last has not come back in full */
    int64_t took_off_us, landed_us, gather_until_us;
    double flight_us, return_us; /* means: of a flight; until as many came as had landed */

    bool may_batch;     /* set by the owner: no reply waits for the appended records (journal.c, "batches") */
    int64_t awaited_us; /* of the latest journal_note_wait */

    bool seal_wanted; /* journal_seal_with was refused: the next group waits for the beginning of a turn */

    bool marked; /* since then no group has landed: */
    uint64_t mark_position;
    size_t mark_len; /* of `open` */
    int mark_db;

    uint64_t appended, flight_end, written, synced, sync_end, safe; /* positions */
    uint64_t asked; /* up to here it is to be synced at once, whatever the policy */
    int64_t unsynced_since_us,
        unsynced_next_us; /* oldest write that is not synced; not part of the sync under way */
    int error;            /* 0: the disk works */
    uint64_t groups, syncs, delayed_syncs, failures;
};

void journal_init(struct journal *j, struct io *io, const struct journal_events *events, uint64_t position);
/* With nothing under way. */
void journal_deinit(struct journal *j);

/* What was appended so far is somebody else's business (a new base holds it): the next file begins here.
 * Nothing is under way. */
void journal_anew(struct journal *j);
/* The file that groups go to from now on, `size` bytes long; `path` is its name, for a descriptor of our own.
 * It begins where the last one was sealed, or begun anew. */
void journal_open(struct journal *j, int fd, const char *path, int64_t size);
/* The same file goes on after it was sealed. */
void journal_reopen(struct journal *j);
void journal_set_policy(struct journal *j, enum journal_policy policy);

/* Appends one record; the position behind it. `time_s`: annotate it with this time; 0: not. */
uint64_t journal_append(struct journal *j, int db_index, const struct slice *argv, int argc, int64_t time_s);
/* The stream that replicas follow went on without a record: the next group says so, if only that. */
void journal_tell_point(struct journal *j);
/* At the end of each turn, between units: sends the open group on its way if nothing is in flight. */
void journal_turn(struct journal *j);
/* Ends the open group with a comment line and sends it at once. Between units. False: the file is busy, so
 * try again at the beginning of the next turn. */
bool journal_seal_with(struct journal *j, struct slice comment, struct aof_group *sealed);
/* Every 100 ms: frees buffers that recent groups did not need. */
void journal_trim(struct journal *j);
/* Of its buffers, used or not. */
size_t journal_memory(const struct journal *j);
/* Something waits for what was appended to be written, so that must not stay in a batch. */
void journal_note_wait(struct journal *j);
/* Somebody waits for all up to there to be synced. */
void journal_ask_sync(struct journal *j, uint64_t position);
/* Asks for the last group of this file: `sealed`, then `rotated`. */
void journal_rotate(struct journal *j);
/* While writes fail, a base is made from memory all the same: it holds all that was appended up to here. What
 * comes later waits in `open` until the disk takes one or the other. */
void journal_mark(struct journal *j);
/* Whether it is still so: no group has been written since. */
static inline bool journal_is_marked(const struct journal *j) {
    return j->marked && j->error;
}
/* No more tries, if none is under way and the mark stands; else false. */
bool journal_rest(struct journal *j);
void journal_unrest(struct journal *j);
/* … and then: the base is there. Goes on in an empty file with what was appended since the mark. */
void journal_switch(struct journal *j, int fd, const char *path);
/* The last group cannot be written: it is none, and this file goes on. Not once it is there. */
void journal_stay(struct journal *j);
/* DEBUG AOF-FLUSH-SLEEP: each group is held for so long before it is written; 0: the one that is held goes.
 */
void journal_set_delay(struct journal *j, int64_t delay_us);
/* Nothing is under way: lets go of the file. What was not written is dropped. */
void journal_close(struct journal *j);

/* All up to here is as safe as the policy promises. */
static inline uint64_t journal_safe(const struct journal *j) {
    return j->safe;
}
static inline bool journal_busy(const struct journal *j) {
    return j->syncing || j->room.making || j->state == JOURNAL_FLYING || j->state == JOURNAL_CUTTING;
}
static inline size_t journal_unwritten(const struct journal *j) {
    return j->open.len + j->flight.len;
}

#endif
