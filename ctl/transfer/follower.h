/* Copies running servers into the target, and keeps applying their writes. All functions that return false
 * have called ctl_error. */
#ifndef TORC_CTL_FOLLOWER_H
#define TORC_CTL_FOLLOWER_H

#include "ctl/transfer/replay.h"
#include "ctl/transfer/sync_link.h"
#include "ctl/transfer/target.h"

struct followed {
    struct replay replay;
    uint64_t limit; /* the stream is applied up to this offset */
};

struct follower {
    struct target *target; /* borrowed, as is the next */
    struct shards *sources;
    struct sync_link *links; /* owned; one for each source, as is the next */
    struct followed *followed;
    struct replay_counts counts;
};

/* Waits until each source has begun its snapshot. The target is not touched. Call follower_close also after a
 * failure. */
bool follower_open(struct follower *f, struct target *t, struct shards *sources);
void follower_close(struct follower *f);
/* Copies the snapshots. */
bool follower_copy(struct follower *f);
/* Applies what has arrived, or waits a moment for more. */
bool follower_turn(struct follower *f);
/* Asks the sources how many bytes of their streams are not applied yet. */
bool follower_lag(struct follower *f, uint64_t *bytes);
/* Applies all that the sources have written so far. */
bool follower_catch_up(struct follower *f);
/* Compares both sides at the same offsets, so the sources may still get writes. Sets counts.writes to the
 * number of those behind these offsets. */
bool follower_compare(struct follower *f);

/* Compares the target with a summary of files. */
bool compare_with_summary(struct target *t, const struct summary *source);

#endif
