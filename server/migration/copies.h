/* How far a primary's other copies of its data have come: its replicas and its append-only file.
 *
 * With `acks`, the replicas that count are those that the quorum needs. Without, they are all linked ones,
 * except those that have stopped answering. */
#ifndef TORC_MIGRATION_COPIES_H
#define TORC_MIGRATION_COPIES_H

#include "server/migration/parts.h"

/* A point in this server's history of writes. */
struct write_point {
    uint64_t stream_offset, journal_position;
};

struct write_point copies_present_point(const struct migration_parts *parts);
/* Whether they have everything up to `point`. If not, it asks them. The file must have it as safely as
 * `appendfsync` promises, or, with `synced`, on the disk. */
bool copies_hold(const struct migration_parts *parts, struct write_point point, bool synced);
/* Bytes that the slowest of them is behind. COPIES_FAR_BEHIND during a full sync, or without a quorum. */
#define COPIES_FAR_BEHIND ((uint64_t)1 << 40)
uint64_t copies_backlog(const struct migration_parts *parts);
/* Whether a replica is receiving or loading a snapshot. */
bool copies_in_full_sync(const struct migration_parts *parts);
/* Whether a replica waits for its full sync to begin. */
bool copies_await_full_sync(const struct migration_parts *parts);
/* The newest version of the record that this server and the replicas that `acks` requires have stored. */
uint64_t copies_record_version(const struct migration_parts *parts);

#endif
