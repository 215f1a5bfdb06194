/* Whether a primary's writes are safe. On any server, the module's steps release the replies that wait for a
 * promise (server/durability). Transactions across shards and moves ask before they tell another shard of a
 * write. They need a server in a group, and neither a timeout nor a failed disk ends their wait. */
#ifndef TORC_GUARD_SAFETY_H
#define TORC_GUARD_SAFETY_H

#include "server/coordination/guard/guard.h"

enum safety_level {
    /* As `appendfsync`, `acks`, min-replicas-ack and the point's promises say. If they ask for no replica,
     * one that can be promoted has the writes, unless none has answered for a second. */
    SAFE_AS_PROMISED,
    SAFE_IN_JOURNAL,    /* in the append-only file, if there is one, as `appendfsync` says */
    SAFE_FROM_RESTART,  /* synced to that file, or else in a snapshot if there are save points */
    SAFE_ON_REPLICAS,   /* on the quorum of `acks`, or else on all that answer outside the standby site */
    SAFE_FROM_FAILOVER, /* on whichever replica is promoted; without `acks`, that may be any member */
    SAFE_ON_STANDBY,    /* on the standby site's replicas that answer; no client may wait for this */
};

/* A point in this server's sequence of writes. */
struct write_point {
    uint64_t stream_offset, journal_position;
    uint64_t snapshots; /* how many had begun; only a later one has everything */
    uint32_t promised;  /* bit set of further promises for these writes (enum promise_line) */
};

extern const struct module safety_module; /* self: the guard */

struct write_point safety_present_point(const struct guard *g);
/* The number of replicas that a write needs, given the group's `acks` and a bit set of promises. */
unsigned safety_promised_replicas(unsigned acks, uint32_t promised);

/* Both say whether everything up to `point` is safe. If not, the second asks the replicas or the disk. */
bool safety_is_reached(const struct guard *g, struct write_point point, enum safety_level level);
bool safety_ask(const struct guard *g, struct write_point point, enum safety_level level);

/* Whether SAFE_FROM_RESTART needs a snapshot, and a value on disk is damaged. With a replica to repair it,
 * that counts only after a failed snapshot. */
bool safety_damage_prevents_snapshot(const struct guard *g);
bool safety_snapshot_fails(const struct guard *g); /* the same, or the last snapshot has failed */

/* A member that SAFE_FROM_FAILOVER needs, and that is not linked or does not answer; or NULL. */
const struct record_member *safety_absent_replica(const struct guard *g);
/* Asks the replicas to acknowledge `offset`. Returns the offset that `acks` of them have, or UINT64_MAX if
 * fewer answer. */
uint64_t safety_ask_answering_replicas(const struct guard *g, uint64_t offset);
bool safety_in_full_sync(const struct guard *g); /* of a replica outside the standby site */
/* Bytes that the slowest replica or the journal is behind. SAFETY_FAR_BEHIND during a full sync, or
 * without a quorum. */
#define SAFETY_FAR_BEHIND  ((uint64_t)1 << 40)
#define SAFETY_BACKLOG_MAX ((uint64_t)8 << 20) /* beyond this, copying and deleting rest */
uint64_t safety_backlog(const struct guard *g);
/* Whether the replicas that `acks` requires are so far behind `offset` of the replication stream that later
 * writes of clients would wait noticeably. */
bool safety_delays_writes(const struct guard *g, uint64_t offset);
/* Whether a replica waits for its full sync to begin. */
bool safety_awaits_full_sync(const struct guard *g);
/* The newest version of the record that this server and the replicas that `acks` requires have stored. */
uint64_t safety_record_version(const struct guard *g);

#endif
