/* Applies the move logs (move_log.h) that a start has found, if the server becomes the primary with data that
 * lacks their moves. Commands wait meanwhile.
 *
 *      for each log:   empty its slots ─► run its commands ─► write the move into the mark
 *
 * These are ordinary journaled writes. So the loaded data keeps its exact place in the replication stream,
 * and replicas get the keys from their primary. */
#ifndef TORC_MIGRATION_MOVE_REPLAY_H
#define TORC_MIGRATION_MOVE_REPLAY_H

#include "server/coordination/migration/held_slots.h"
#include "server/coordination/migration/move_log.h"

struct move_replay {
    const struct migration_parts *parts; /* borrowed, as are the next two */
    struct move_log *log;
    struct held_slots *held;
    struct move_log_file *files; /* owned; oldest first; those from `next` on may be needed */
    size_t next, count;
    struct move_log_reader *reader;   /* owned; of files[next]; or NULL */
    char origin[ORIGIN_ID_CHARS + 1]; /* of the member's files before this start; "": unknown */
    unsigned jobs;
    bool awaits_group; /* the logs were found without torc.guard, so they may be another shard's */
    bool holds;        /* it has the hook HOOK_MOVING_SLOTS */
    /* Part of the data: a primary has begun to replay, and no client has been served since. */
    bool is_under_way;
};

/* `is_under_way`, as the item "1"; the message "0" clears it. Its owner is the struct move_replay. */
extern const struct state_kind move_replay_state;

/* At boot, before the data is loaded. Blocks. */
void move_replay_find_logs(struct move_replay *r, const char *folder);
/* After loading. Returns false, and logs why, if the data lacks the keys of a log that cannot be applied. */
bool move_replay_check_logs(const struct move_replay *r);
/* Forgets the logs whose moves the data has. Returns whether a primary has anything left to do. */
bool move_replay_is_needed(struct move_replay *r);
/* For a primary that may write. Reports if its files were from before the last automatic move to it. */
void move_replay_check_last_move(struct move_replay *r);
/* Holds all commands, or releases them and interrupts the replay. */
void move_replay_set_active(struct move_replay *r, bool active);
/* Sets `is_under_way` if a log can be applied. Call it at the promotion, even during a pause or without a
 * lease: in a snapshot of the new epoch, data without that item counts as used by clients. */
void move_replay_begin(struct move_replay *r);
/* Whether it waits for a disk. */
bool move_replay_waits(const struct move_replay *r);
/* Works for about a millisecond, between units. */
void move_replay_work(struct move_replay *r);
void move_replay_deinit(struct move_replay *r);

#endif
