/* What a sentinel knows about a member of a group. */
#ifndef TORC_SENTINEL_OBSERVED_STATE_H
#define TORC_SENTINEL_OBSERVED_STATE_H

#include "common/failover/disk_wait.h"
#include "common/failover/member_state.h"
#include "common/failover/stops.h"
#include "common/record/record.h"

/* A member's latest report: a Torc server's BEAT, or a real Redis's INFO. A real Redis is MEMBER_FREE as a
 * primary, MEMBER_JOINING during a full sync, and otherwise MEMBER_FOLLOWING, even if its link is down. */
struct observed_state {
    enum member_state state;
    char run[RECORD_ID_LEN + 1]; /* its run_id */
    bool guarded;                /* it supports the GUARD command, so it is a Torc server */
    bool is_replica;             /* the role that it reports, whatever the record says */
    bool busy;                   /* it is running a long command */
    bool awaits_disk;   /* its replies wait for the disk, because of the AOF or a blocked data thread */
    bool persists;      /* it has an append-only file or save points */
    bool disk_fails;    /* it rejects writes because of disk errors */
    bool unhealthy;     /* a real Redis that replies but must be treated as down */
    bool info_is_stale; /* a real Redis answered PING; the other fields are from an earlier INFO */
    bool link_down;     /* a replica whose link to its primary is down */
    unsigned promised;  /* the fewest replicas that its configuration promises for a write, or 0 */
    uint64_t epoch;     /* the epoch in which it is primary or replica */
    uint64_t version;   /* the record version that its acknowledged writes satisfy */
    uint64_t offset;
    /* For how long it has been waiting for its disk, and its longest wait of the last few seconds. */
    int64_t disk_wait_ms, recent_disk_wait_ms;
    enum move_support moves;
    bool moves_pins;
    bool takes_deltas;                      /* common/record/delta.h */
    bool obeys_zones;                       /* as a primary, it can count only the replicas of other zones */
    unsigned priority;                      /* replica-priority; 0 asks never to be promoted */
    char primary_host[RECORD_HOST_MAX + 1]; /* the primary of a real Redis replica, or "" */
    uint16_t primary_port;
};

/* A member's replication position, from its reply to GUARD DETACH. */
struct member_position {
    char run[RECORD_ID_LEN + 1];
    uint64_t epoch, offset; /* of the last entry in its replication stream */
    /* NONE: it has no usable data set, as in the middle of a full sync. COMPLETE: it has every write that
     * it ever acknowledged. UNCERTAIN: it may have lost some, for example in a restart. */
    enum { DATA_NONE, DATA_COMPLETE, DATA_UNCERTAIN } completeness;
    enum member_past past;
    bool lacks_past; /* its release reports none */
    /* The bytes at the replication stream's end that change no data and are in no file, such as PING and
     * published messages. */
    uint64_t control_bytes;
};

/* How the standby's data compares with a candidate that may have lost writes. */
enum standby_data { STANDBY_HAS_NO_MORE, STANDBY_MAY_HAVE_MORE, STANDBY_HAS_MORE };

/* What was true at the last heartbeat that this sentinel received from a serving primary of the group. */
struct last_heartbeat {
    uint64_t epoch, offset; /* the primary's position; epoch 0: unknown */
    /* Its position a second or two earlier, which may be in an earlier epoch; 0 if it writes no files. */
    uint64_t persisted_epoch, persisted;
    uint64_t linked;   /* bitmap of the members that were linked to it, in the record's order */
    unsigned promised; /* as in observed_state */
    int64_t down_us;   /* when the full down-after-milliseconds since then have passed */
};
static_assert(RECORD_MEMBERS_MAX <= 64, "`linked` has one bit per member");

#endif
