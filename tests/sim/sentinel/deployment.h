/* A simulated deployment in virtual time, driven by one seed. The sentinels run the real controller
 * (sentinel/control), while the servers and the client are simple models. Links are cut or slow, and nodes
 * crash, pause and restart.
 *
 * A server's data is a log of entries, each tagged with the epoch in which it was written. The client
 * writes consecutive numbers. Safety: a primary that replies has every acknowledged write. Liveness: once
 * the faults end, some primary replies again. */
#ifndef TORC_TESTS_DEPLOYMENT_H
#define TORC_TESTS_DEPLOYMENT_H

#include "common/base/rng.h"
#include "sentinel/control/controller.h"

#define SENTINELS_MAX 5
#define SERVERS_MAX   4 /* all servers form one group */
#define NODES_MAX     (SENTINELS_MAX + SERVERS_MAX)
#define ENTRIES_MAX   60000

struct entry {
    uint32_t epoch, value; /* value 0 marks the first entry of an epoch */
};

struct server {
    bool up;
    unsigned start;    /* counts restarts; timers from an earlier run are ignored */
    int64_t paused_us; /* paused until this time */
    /* Durable state. */
    struct record record; /* version 0: not managed */
    uint64_t fence_epoch;
    struct entry *log;
    uint32_t len;
    /* Volatile state. */
    enum member_state state;
    bool linked;          /* a replica that receives the replication stream */
    bool in_full_sync;    /* its data is unusable until the sync completes */
    bool stopped;         /* a primary that has fenced its own epoch */
    bool hung;            /* it sends heartbeats and does nothing else */
    bool uncertain;       /* it restarted and may have lost writes */
    uint32_t needs;       /* log length at which `uncertain` ends; 0 if not known yet */
    uint64_t epoch;       /* the epoch in which it is primary or replica */
    unsigned confirmed;   /* bitmap of the sentinels that have replied since it started */
    uint64_t satisfied;   /* the record version that its acknowledged writes satisfy */
    uint32_t satisfy_len; /* the current record is satisfied once this many entries are replicated */
    int64_t beat_us, lease_request_us, renewed_primary_us;
    int64_t renewed_us[SENTINELS_MAX]; /* per sentinel: when the last renewed request was sent */
    int64_t acked_us[SERVERS_MAX];     /* the same per replica */
    uint32_t had[SERVERS_MAX];         /* each replica's acknowledged log length */
    struct {
        uint32_t value, at;
    } waiting[64]; /* writes that await their reply */
    unsigned waiting_count;
};

struct sentinel {
    struct deployment *deployment;
    unsigned node;
    bool up;
    int64_t paused_us;
    struct controller *controller;
    struct buf disk;
    unsigned start;  /* counts restarts; events from an earlier run are ignored */
    int64_t sync_us; /* extra time that each write takes */
    bool joins;      /* it started without state and must ask to join */
    int64_t join_us;
};

struct event;

struct deployment {
    struct rng rng;
    int64_t now_us;
    struct event **events; /* a min-heap by time */
    unsigned event_count, event_cap;
    uint64_t order;
    unsigned sentinel_count, server_count, acks;
    struct sentinel sentinels[SENTINELS_MAX];
    struct server servers[SERVERS_MAX];
    bool cut[NODES_MAX][NODES_MAX]; /* indexed by sender, then receiver */
    int64_t round_trip_us; /* unless 0, sentinel i and server i are in the site "s<i>", this far from the
                              others */
    bool wipes;            /* a restarting node may lose its disk */
    bool quorum;           /* set the group's quorum to 1 */
    bool synced;           /* servers lose nothing in a crash */
    unsigned promised;     /* replicas that the servers' own configuration asks for */
    bool expects_no_loss;  /* check for lost writes even with acks 0, because all failovers are planned */
    uint64_t answered_epoch;
    uint32_t next_value;
    bool answered[ENTRIES_MAX];  /* the values that were acknowledged */
    bool destroyed[ENTRIES_MAX]; /* those whose last copy was lost in a crash */
    uint64_t answers;
    int64_t answered_us, longest_gap_us;
    bool quiet; /* the client sends nothing */
    char violation[200];
};

/* Returns a running deployment: all sentinels have joined, and the primary acknowledges writes. */
struct deployment *deployment_begin(uint64_t seed, unsigned sentinels, unsigned servers, unsigned acks);
void deployment_end(struct deployment **d);
void deployment_run(struct deployment *d, int64_t us);

void deployment_kill(struct deployment *d, unsigned node); /* nodes: sentinels first, then servers */
void deployment_start(struct deployment *d, unsigned node);
void deployment_wipe(struct deployment *d, unsigned sentinel); /* it must be down */
void deployment_pause(struct deployment *d, unsigned node, int64_t us);
void deployment_cut(struct deployment *d, unsigned node, bool cut); /* from all others */
void deployment_set_acks(struct deployment *d, unsigned sentinel, unsigned acks);
int deployment_primary(const struct deployment *d); /* the primary with the highest epoch, or -1 */
/* Injects random faults, then heals everything and waits for recovery. `violation` describes any failure. */
void deployment_inject_faults(struct deployment *d, unsigned faults);

#endif
