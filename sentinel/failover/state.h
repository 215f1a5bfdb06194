/* The state of a failover, for this folder and its tests. It is a single allocation that owns no other
 * memory, so the model checker can copy it. */
#ifndef TORC_SENTINEL_FAILOVER_STATE_H
#define TORC_SENTINEL_FAILOVER_STATE_H

#include "sentinel/failover/kind.h"
#include "sentinel/failover/observed_state.h"
#include "sentinel/record/promotion.h"

struct failover_sentinel {
    char id[RECORD_ID_LEN + 1];
    bool request_due; /* a fence request is waiting in failover_next */
    bool fenced;
    int64_t renewed_us; /* if fenced: its last lease renewal was no later than this */
};

struct failover_member {
    char id[RECORD_ID_LEN + 1];
    bool away, standby, at_home;
    bool with_target; /* it is at the site of a handover's target, which is a standby member */
    bool counts;      /* record_ack_counts */
    bool request_due; /* a fence or detach request is waiting in failover_next */
    /* Whether it has acknowledged the fence, and whether it has reported its position since. Invariant:
     * reported implies fenced. A restart of the member clears both. */
    bool fenced, reported;
    int64_t renewed_us;          /* if fenced: its last lease renewal was no later than this */
    struct member_position data; /* valid if `reported` */
    enum member_state state;     /* this and the following fields are the latest observed state */
    char run[RECORD_ID_LEN + 1];
    bool guarded;
    bool wiped;       /* it has no record, so it has lost its disk */
    bool awaits_disk; /* one of its writes has lasted for DISK_SUSPECT_MS */
    uint64_t epoch, offset;
    unsigned priority;
    /* Of a standby member: where its writes end, by its latest report of data. It outlasts silence. */
    struct member_position writes;
};

/* Invariant: the phase only moves forward in this order. An unplanned failover starts at PHASE_FENCE, and
 * a planned one falls back to it if the primary dies. */
enum failover_phase {
    PHASE_ANNOUNCE,     /* planned: until a majority of sentinels has fenced, and so would finish the job */
    PHASE_STOP_PRIMARY, /* planned: until the primary has fenced itself and reported its final offset */
    PHASE_CATCH_UP,     /* planned: until a replica has reached that offset */
    PHASE_FENCE,        /* until the primary's lease cannot be renewed and has expired */
    PHASE_DETACH,       /* until enough candidates have reported their positions */
    PHASE_PROPOSE,      /* until the record has the next epoch */
    PHASE_END
};

/* The part that standby members play. failover.c has the table of what each case allows. */
enum standby_case {
    STANDBY_ABSENT,   /* the group has none */
    STANDBY_IGNORED,  /* the main site decides alone */
    STANDBY_ASKED,    /* the election needs to know their data (standby_wait.h) */
    STANDBY_ELIGIBLE, /* forced: they have more data, or the main site has none; this case is final */
    STANDBY_TARGET,   /* planned: one is the target, and its site takes the group over */
};

struct failover {
    enum failover_kind kind;
    enum failover_phase phase;
    struct record_promotion promotion;   /* its `epoch` is the one being ended */
    char primary_run[RECORD_ID_LEN + 1]; /* run id of that epoch's primary */
    char target[RECORD_ID_LEN + 1];      /* the member to promote, or "" for the best one */
    unsigned fence_quorum;               /* replicas that must report (record_fence_quorum), or 0 */
    unsigned zone_quorum; /* or this many of those that count (rule_zone_quorum); 0: no such shortcut */
    unsigned acks;        /* replicas that an acknowledged write is expected on */
    struct last_heartbeat last;
    struct member_position stopped_at, reached; /* see failover_hold_stop_position */
    enum failover_hold hold;
    int64_t boot_wait_us; /* see failover_hold_boot_wait_us */
    bool has_led;         /* the record names a run, so the primary is a Torc server that has served */
    bool forced;          /* it was started as FAILOVER_FORCED, whatever `kind` is now */
    int64_t configuration_since_us, began_us, phase_us, retry_us, due_us;
    int64_t straggler_wait_us, forced_stop_us, handover_timeout_us; /* with the round trips between sites */
    bool propose, end_due;
    enum standby_case standby;
    int64_t longest_round_trip_us;
    enum standby_data standby_data;
    bool ends_takeover;
    bool awaits_all;           /* no member is chosen until all that are not away have reported */
    bool members_unconfirmed;  /* the primary may not know all of its recorded replicas yet */
    bool primary_may_be_alone; /* it may know none of them, and then it needs no lease */
    bool any_priority;         /* planned: the replicas with the best priority did not catch up in time */
    const char *why;
    unsigned sentinel_count, member_count, primary; /* `primary` is an index into `members` */
    struct failover_sentinel sentinels[RECORD_SENTINELS_MAX];
    struct failover_member members[];
};

#endif
