/* How far a primary's other copies of its data have come: its replicas and its files.
 *
 * With `acks`, the replicas that count are those that the quorum needs. Without, a failover may promote any
 * member, so keys that arrive must reach all of them. Deletions wait only for the linked ones that answer.
 * Replicas at the standby site count only for copies_on_standby. */
#ifndef TORC_MIGRATION_COPIES_H
#define TORC_MIGRATION_COPIES_H

#include "server/guard/safety.h"
#include "server/migration/parts.h"

/* These say whether a copy has everything up to `point`. If not, they ask for it. */
bool copies_on_linked_replicas(const struct migration_parts *parts, struct write_point point);
/* Whichever replica a failover promotes. */
bool copies_survive_failover(const struct migration_parts *parts, struct write_point point);
/* The standby site's replicas that are linked and answer. No client may wait for this. */
bool copies_on_standby(const struct migration_parts *parts, struct write_point point);
/* The append-only file, if there is one, as safely as `appendfsync` promises. */
bool copies_in_journal(const struct migration_parts *parts, struct write_point point);
/* The file that a restart loads: the append-only file, or else the snapshot if there are save points. */
bool copies_survive_restart(const struct migration_parts *parts, struct write_point point);

/* A member that copies_survive_failover needs, and that is not linked or does not answer; or NULL. */
const struct record_member *copies_absent_replica(const struct migration_parts *parts);
/* These turn the report into PHASE_WAITING with a reason, if the wait may be long. `side` is "source" or
 * "target". Call the second only while copies_survive_restart is false. */
void copies_report_replicas(const struct migration_parts *parts, struct move_report *report);
void copies_report_files(const struct migration_parts *parts, const char *side, struct move_report *report);

/* Bytes that the slowest of them is behind. COPIES_FAR_BEHIND during a full sync, or without a quorum. */
#define COPIES_FAR_BEHIND  ((uint64_t)1 << 40)
#define COPIES_BACKLOG_MAX ((uint64_t)8 << 20) /* beyond this, copying and deleting rest */
uint64_t copies_backlog(const struct migration_parts *parts);
/* Whether the replicas that `acks` requires are so far behind `offset` of the replication stream that later
 * writes of clients would wait noticeably. */
bool copies_delay_writes(const struct migration_parts *parts, uint64_t offset);
/* Whether a replica waits for its full sync to begin. */
bool copies_await_full_sync(const struct migration_parts *parts);
/* The newest version of the record that this server and the replicas that `acks` requires have stored. */
uint64_t copies_record_version(const struct migration_parts *parts);

#endif
