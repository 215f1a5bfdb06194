/* The downlinks of a thread, and the order between them when a server takes over slots from another
 * (docs/internals/messages.md).
 *
 *      former owner   1  2  3 ·········· PONG
 *      new owner         role  4  5 ······│ 6      ─► merge.h ─►  1 2 3 4 5 6
 *                          └─ PING ─►     └ 4 and 5 have waited
 *
 * The former owner has stopped before the new one begins, so its PONG follows its last message. If there were
 * several takeovers meanwhile, the versions of their records give the order.
 *
 * A primary that has failed does not answer. Its successor then pushes the messages from this thread's
 * position on (server/pubsub/tail.h), and the thread drops those that it has. */
#ifndef TORC_PROXY_DOWNLINKS_H
#define TORC_PROXY_DOWNLINKS_H

#include "proxy/features/pubsub/merge.h"
#include "proxy/features/pubsub/seen_ids.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/servers.h"

/* How far this thread has received a shard's messages. */
struct shard_position {
    uint64_t number;         /* all earlier messages have come; 0: the primary does not number them */
    uint64_t first_dropped;  /* the first message dropped with an unfinished transaction; 0: none */
    uint64_t term_start;     /* of the latest primary that has resumed */
    int64_t silent_since_us; /* since when its primary may be cut off; 0: it is not */
    bool is_interrupted;     /* the primary's downlink was lost, and no primary has resumed since */
};

struct downlink {
    struct link link;
    struct downlinks *downlinks;
    struct backend *backend;         /* NULL: it is lost */
    char *shard;                     /* owned */
    struct merge_downlink *merged;   /* NULL: it takes no part in bundles */
    struct takeover *takeover;       /* that holds its pushes now, or NULL */
    struct shard_position *position; /* borrowed */
    uint64_t told_position;
    struct message_number next; /* of the next message */
    uint64_t confirmed_move;
    bool continues_position; /* the shard had a position when the downlink got its subscriptions */
    bool marks_bundles;
    bool is_primary;     /* as its server last said */
    bool has_declined;   /* its server has no ordered downlinks */
    bool is_replaced;    /* it has declined, and its successor pushes the same messages */
    bool must_reopen;    /* its server was too busy to take the verbs */
    bool is_complete;    /* it has been given all subscriptions of its shard */
    bool is_established; /* and its server has taken them */
    enum { COUNTS_UNUSED, COUNTS_OFFERED, COUNTS_ACCEPTED } counts; /* VERB_SUBSCRIBERS */
    /* The barriers of subscribers.c: the latest that a PING has followed, and that a reply has passed. */
    uint64_t pinged_barrier, passed_barrier;
    unsigned silent_ticks; /* since that PING, while it is unanswered */
    /* Of a replica whose primary is unreachable: its offset at the last look, and how often that has grown.
     */
    int64_t replica_offset, advances;
};

struct downlinks {
    struct servers *servers;
    struct link open, lost; /* the lost ones still have pushes in a takeover */
    struct merge merge;
    struct map positions; /* shard's name → struct shard_position, owned */
    struct seen_ids seen_ids;
    void (*report_gap)(void *owner, const char *shard); /* its successor lacks messages */
    uint64_t version;                                   /* the greatest in a `role` push */
    struct link takeovers;                              /* by version */
    size_t held_bytes;
    uint32_t round; /* grows whenever the takeovers end */
    unsigned pings; /* of this round, unanswered */
    unsigned ticks;
    uint64_t pinged_move, followed_move; /* whose target has been sent our subscriptions, and has them */
    bool awaits_target;
};

/* `deliver` gets the messages that have waited. */
void downlinks_init(struct downlinks *ds, struct servers *servers, uint64_t seed,
                    void (*deliver)(void *owner, struct slice message), void *owner);
void downlinks_deinit(struct downlinks *ds);

/* Sends the verbs of a new downlink, so call it before any subscription. */
struct downlink *downlinks_add(struct downlinks *ds, struct backend *b, bool is_ordered);
void downlinks_remove(struct downlink *d); /* delivers nothing */

/* NULL unless the shard's primary numbers its messages, or did so when it was last heard. */
struct shard_position *downlinks_position(const struct downlinks *ds, const char *shard);
/* For a thread without subscribers, so that later ones get no old messages. */
void downlinks_forget_positions(struct downlinks *ds);
/* Call behind the downlink's first subscriptions. Its server pushes no message before. */
void downlinks_tell_position(struct downlink *d);

/* A shortcut for the push that numbers a message. After false, the push goes to one of the next two. */
bool downlinks_take_number(struct downlink *d, struct slice push);
/* These three are like their counterparts in merge.h. */
bool downlinks_take_message(struct downlink *d, struct slice message);
void downlinks_take_other(struct downlink *d, struct slice push);
const char *downlinks_tick(struct downlinks *ds);

/* Call once the subscriptions follow the map. Lets the source of a move go on when the target has them. */
void downlinks_confirm_move(struct downlinks *ds, bool are_all_open);

/* Sends `b` a PING, whose reply goes to `done`. */
static inline void downlink_ping(struct backend *b, void (*done)(struct request *r), void *owner) {
    backend_send_words(b, request_new(b->upstream->thread, NULL, done, owner), &SLICE("PING"), 1);
}

#endif
