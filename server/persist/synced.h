/* How the data of a full sync or catch-up gets into the files: by an ordinary save, or an ordinary rewrite of
 * the append-only file, that begins as soon as the data is replaced.
 *
 * If the snapshot went to disk as it arrived (received_file.h), that file is offered to the save or rewrite,
 * which then only syncs and renames it. The offer holds while the data stands still, so the replica applies
 * no writes until it is taken. */
#ifndef TORC_PERSIST_SYNCED_H
#define TORC_PERSIST_SYNCED_H

#include "server/persist/files/stream_point.h"
#include "server/persist/snapshot/received_file.h"

struct snapshot;
struct snapshot_conf;

struct synced {
    struct received_file file;
    bool is_offered; /* invariant: the file is RECEIVED_WRITTEN then */
    int64_t offered_us;
    struct stream_point point; /* of the offered file */
    uint64_t dirty;            /* the keyspace's, at the offer */
    uint64_t snapshot;         /* the number of the first snapshot that has the latest sync */
    bool awaits_save;          /* the first attempt at that snapshot has not ended */
};

/* The received file, which is at `point`, holds exactly the data in memory. */
void synced_offer(struct synced *s, const struct stream_point *point, uint64_t dirty);
/* Ends the offer, if there is one, and deletes the file. `reason` is logged unless it is NULL. */
void synced_withdraw(struct synced *s, const char *reason);
void synced_tick(struct synced *s);
/* snapshot_begin for a save or a rewrite. It takes the offered file if that still fits, and the data's
 * `origin` then gets its era. */
struct snapshot *synced_begin_snapshot(struct synced *s, struct origin *origin,
                                       const struct snapshot_conf *conf,
                                       void (*done)(void *owner, const char *error), void *owner);

#endif
