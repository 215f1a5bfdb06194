/* A batch is one two-phase commit, with one id, for one or more requests that have the same participants.
 * This module holds its state and executes it; coordinator.c decides what happens when. */
#ifndef TORC_TRANSACTION_BATCH_H
#define TORC_TRANSACTION_BATCH_H

#include "server/coordination/transaction/admission.h"
#include "server/coordination/transaction/lock_queue.h"
#include "server/coordination/transaction/request.h"
#include "server/coordination/transaction/safe.h"
#include "server/pubsub/bundle.h"

/* Up to BATCH_LOADING, a batch may still be aborted. */
enum batch_stage {
    BATCH_FORMING,
    BATCH_PREPARING,  /* awaits votes */
    BATCH_QUEUED,     /* awaits the coordinator's own keys */
    BATCH_ASKING,     /* awaits the answers to its calls, with its own keys locked */
    BATCH_LOADING,    /* loads borrowed values, with its own keys locked */
    BATCH_EXECUTING,  /* lasts beyond a turn only if a script yields */
    BATCH_SECURING,   /* waits until the commit record is safe */
    BATCH_COMMITTING, /* awaits the confirmations */
    BATCH_FORGETTING, /* awaits a turn to drop the commit record */
};

struct batch_shard {
    struct shard_link *link;
    uint64_t vote_epoch;
    int64_t prepared_us;    /* io_elapsed_us at a read-only PREPARE; 0: its link has been lost since */
    unsigned level;         /* the highest feature level that its vote promises to apply */
    struct buf writes;      /* the body of its COMMIT */
    uint64_t bundles_clock; /* in its vote; 0: it has no part in the bundle */
    struct buf positions;   /* for that part */
    struct buf replies;     /* the body of its APPLIED, if the batch has receipts */
    bool is_trying;         /* the shard got a PREPARE that must not wait, and has not answered yet */
    bool has_voted, keeps_traces, confirmed;
    bool answers_questions, is_asked;
};

struct batch {
    struct link link;
    struct coordinator *coordinator;
    const struct transaction_parts *parts;
    enum batch_stage stage;
    int64_t since_us;  /* when it began, and later when it was executed */
    int64_t asked_us;  /* when its latest questions were sent */
    int64_t locked_us; /* io_elapsed_us when the coordinator got its own keys */
    struct buf id;
    uint64_t counter;     /* in the id; 0: the batch was recovered */
    struct link requests; /* owned; none once they are answered, or if the batch was recovered */
    size_t request_count;
    bool read_only, open;     /* open: further requests may join while it is forming */
    bool is_repeated;         /* at once after its abort, with more keys */
    bool pops;                /* its requests are equal pops, and the work of the first one stands for all */
    bool slicing, loaded;     /* work_step is under way, or done, for its only work */
    enum link_span link_span; /* the widest in the votes */
    unsigned supplied_level;  /* the highest feature level among the borrowed values */
    /* The time as of which all shards execute: the latest of their clocks. It is final once the coordinator
     * has its own keys. */
    int64_t time_ms;
    /* The microseconds after time_ms that are reserved for TIME in the batch's scripts. */
    unsigned time_extra_us;
    int64_t watched_deadline_ms; /* the earliest among the watched keys of all shards, or INT64_MAX */
    size_t borrowed_bytes;       /* as they were sent; 0 again after the execution */
    /* The borrowed values, and later the participants' writes and all replies. They are no data of this
     * shard, and last only as long as the batch. */
    size_t foreign_bytes;
    struct bundle bundle; /* its events and messages */
    int64_t
        relay_until_us; /* the replies wait so long at most for bundle_is_in_transit; 0: they do not wait */
    struct key_list own_keys;
    enum lock_values own_values;
    struct lock_request turn;
    struct safe_wait safe;
    size_t prepared; /* the first so many shards have been sent PREPARE */
    size_t voted, shard_count;
    struct batch_shard shards[];
};

#define BATCH_FOR_REQUESTS(r, batch)                                                                         \
    for (struct txn_request *r = batch_request_after(batch, NULL); r; r = batch_request_after(batch, r))

static inline struct txn_request *batch_request_after(const struct batch *b, const struct txn_request *r) {
    struct link *next = r ? r->link.next : b->requests.next;
    return next == &b->requests ? NULL : LIST_OWNER(next, struct txn_request, link);
}

/* An empty batch for the request's participants. */
struct batch *batch_create(const struct txn_request *r);
/* The batch of a commit record, with its id and writes. NULL if the record is damaged. */
struct batch *batch_of_record(const struct transaction_parts *parts, struct links *links,
                              const struct txn_record *record);
/* It must have no requests. */
void batch_destroy(struct batch *b);

/* Whether the request goes to the same participants, with the same kind of lock and the same pop, if any. */
bool batch_suits(const struct batch *b, const struct txn_request *r);
/* Call when no more requests will join. */
void batch_seal(struct batch *b);

/* Whether the participant runs none of the commands. */
bool batch_only_borrows_from(const struct batch *b, size_t shard);
void batch_put_prepare(const struct batch *b, size_t shard, struct buf *body);
/* These take the bodies of VALUES or VOTE, and of APPLIED. */
void batch_take_values(struct batch *b, size_t shard, struct slice body);
void batch_take_replies(struct batch *b, size_t shard, struct slice body);

/* Appends the body of QUESTIONS. Returns false if the participant gets none. */
bool batch_put_questions(const struct batch *b, size_t shard, struct buf *body);
/* Takes the body of ANSWERS. Returns false if it is damaged. */
bool batch_take_answers(struct batch *b, size_t shard, struct slice body);
/* Forgets an execution that was undone, so that the values can be loaded for the next. */
void batch_rewind(struct batch *b);
/* Takes the body of CONDITIONS. */
void batch_take_conditions(struct batch *b, size_t shard, struct slice body);
/* Takes the coordinator's own clock and watches. Returns false if a watched key expires by the batch's time.
 */
bool batch_fix_time(struct batch *b);
/* Once all have voted: whether every shard and its replicas can apply their parts. If not, it appends the
 * error reply. */
bool batch_fits_levels(struct batch *b, struct buf *error);

/* Once the values are loaded: whether every participant can receive its writes. If not, it appends the error
 * reply. */
bool batch_fits_links(struct batch *b, struct buf *error);

/* Fills `own_keys`, with the keys that are watched here. */
void batch_collect_own_keys(struct batch *b);
/* A step of loading the values of its only work, as of its time. */
enum work_progress batch_load_step(struct batch *b);
/* Runs all requests and writes the commit record, as one unit of the journal. Returns false, and leaves no
 * trace, if a script was undone. Its request is then alone in the batch. */
bool batch_execute(struct batch *b);
/* Once the commit record is safe: lets subscribers have the events and messages. */
void batch_publish(struct batch *b);
/* Appends the body of BUNDLE. */
void batch_put_bundle(const struct batch *b, size_t shard, struct buf *body);
/* Answers all requests, once every participant has confirmed. */
void batch_reply(struct batch *b);

#endif
