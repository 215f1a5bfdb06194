/* When the option `save` asks for a snapshot.
 *
 * Points that the user has set are always obeyed. While the append-only file has every write, the default
 * points below an hour are skipped where a snapshot would cost much and gain little. */
#ifndef TORC_PERSIST_SAVE_POINTS_H
#define TORC_PERSIST_SAVE_POINTS_H

#include <stdbool.h>
#include <stdint.h>

#define SAVE_RETRY_US 5000000 /* after a BGSAVE that failed */

struct persist;

struct save_points {
    bool is_member; /* of a deployment, whose copies are backups and not the shards' snapshots */
    bool has_warned_of_cost;
    /* Of the writes that a start would replay: */
    uint64_t writes_began_us; /* exec_writes_us before the first of them */
    uint64_t peak_bytes;      /* of the data */
};

/* At each tick. */
void save_points_tick(struct persist *p);
/* Whether a snapshot is due now. Logs the reason. */
bool save_points_are_due(struct persist *p);
/* A snapshot or a base of the append-only file begins, so a start will replay no earlier write. */
void save_points_forget_writes(struct persist *p);

#endif
