/* A client's request that this server coordinates: from its takeover in dispatch to its reply. The session is
 * blocked meanwhile, and keeps its MULTI state. */
#ifndef TORC_TRANSACTION_REQUEST_H
#define TORC_TRANSACTION_REQUEST_H

#include "server/coordination/transaction/links.h"
#include "server/coordination/transaction/work.h"
#include "server/keyspace/keyspace.h"

struct request_shard {
    struct shard_link *link;
    size_t part; /* of the work; 0: the shard only has watched keys */
};

struct txn_request {
    struct link link; /* in its batch, or among those that wait for another attempt */
    const struct transaction_parts *parts;
    struct session *session; /* borrowed; NULL: it has been answered, or is gone */
    struct work *work;
    const struct acl_user *user; /* only compared */
    struct request_name name;
    bool is_exec, is_pop;
    bool alone;            /* it may not share a batch */
    bool keeps_locks;      /* it only reads, and an attempt has outlasted its locks */
    bool has_met_conflict; /* from then on, its participants are prepared one after another */
    bool skipped;          /* its batch was executed without it */
    struct buf watchers;   /* tokens (admission.h) */
    int64_t begun_us;
    int64_t deadline_us;          /* for its execution */
    int64_t extra_us;             /* that its proxy was asked to wait beyond request-timeout */
    struct buf error;             /* why the last attempt failed */
    struct request_shard *shards; /* the participants, in their order */
    size_t shard_count;
    uint64_t map_epoch;      /* of the map whose numbers of shards the work has */
    struct link in_line;     /* discovery.h */
    unsigned discoveries;    /* attempts that have missed keys */
    bool is_out_of_order;    /* a participant comes after the coordinator */
    unsigned conflicts_left; /* until the proxy is sent to the last shard; 0: it stays here */
    size_t planned_bytes;    /* the work's copy of its commands and keys */
};

/* Plans the call, and blocks its session. Returns NULL after replying if this server cannot coordinate it.
 * `watchers` is copied. */
struct txn_request *request_create(const struct transaction_parts *parts, struct links *links,
                                   struct call *call, struct slice watchers, uint64_t bytes_max);
/* It must have been answered, or its session must be gone. */
void request_destroy(struct txn_request *r);

/* See work_add_missed_keys. */
const char *request_add_missed_keys(struct txn_request *r, struct links *links);

/* Raises r->extra_us, and tells the proxy. */
void request_extend_timeout(struct txn_request *r, int64_t extra_us);

/* Whether each key still belongs to the shard that the plan has for it. */
bool request_plan_holds(const struct txn_request *r);

/* The ways to answer. They do nothing if there is no session. The two failures say that nothing has happened.
 */
void request_succeed(struct txn_request *r, struct work *work, size_t repetition);
void request_fail(struct txn_request *r, struct slice error);
void request_fail_watch(struct txn_request *r); /* the reply is nil */
void request_unconfirmed(struct txn_request *r, const char *error);

#endif
