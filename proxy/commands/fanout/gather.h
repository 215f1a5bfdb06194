/* One command that goes to several servers, and one reply out of theirs.
 *
 *      MGET a b c d ─► slot 1: MGET a c ─┐
 *                   └► slot 7: MGET b d ─┴─► merge: [a, b, c, d]
 *
 * What the parts are is told by the command's declaration: split by its keys (split.c), or the same bytes for
 * every shard; how replies become one, by its routing kind. */
#ifndef TORC_PROXY_GATHER_H
#define TORC_PROXY_GATHER_H

#include "proxy/clients/client.h"
#include "proxy/commands/fanout/merge.h"
#include "proxy/ordering/order.h"

/* The working memory of a round's replies. Their size is known only when they arrive. If they would have to
 * wait then, they are dropped and only measured, and the owner repeats the round. Leaving them unread would
 * hold memory at their servers, for which an older request may wait. It starts zeroed. */
struct gather_budget {
    struct working_share share;   /* the owner releases it */
    size_t wanted_bytes;          /* by this round */
    bool is_reserved;             /* this round has waited for its turn */
    enum working_verdict verdict; /* unless it is WORKING_GO, the replies are incomplete */
};
/* Adds to what the round needs. False if it must not allocate that. */
bool gather_budget_take(struct thread *t, struct gather_budget *b, size_t more);
/* Whether the next round may begin. It reserves what the last one has lacked. */
enum working_verdict gather_budget_renew(struct thread *t, struct gather_budget *b);

struct gather;
typedef bool gather_finisher(struct gather *g);

struct gather {
    /* Instead of merging, once all parts are there. True: whole->reply is the reply; false: whoever it hands
     * `whole` to calls deferred_finish. NULL: they are merged by their kind. */
    gather_finisher *finished;
    void *owner; /* of `finished` */
    struct clients *clients;
    struct request *whole;
    struct gather_budget *budget;     /* borrowed; may be NULL */
    const struct gather_round *round; /* if it has checks_apart */
    unsigned left, part_count;
    unsigned check_count; /* further parts behind those, which are not merged */
    uint32_t *positions;  /* owned; where the elements of the parts stand in the whole reply; NULL: nowhere */
    struct merge_part parts[];
};

/* Where the keys of a command that is split stand: `count` of them from argv[first] on, each with `step` - 1
 * arguments behind it. If `counted`, the argument before them is their number. What follows them goes into
 * every part. */
struct split_keys {
    unsigned first, step, count;
    bool counted;
};

/* Both queue a request of the client. `places[i]` is the place of the i-th key (router.h); they are of
 * several groups; `cost` as in client_queue. With a footprint in `queued`, the request joins the signal queue
 * (ordering/signal_queue.h). */
void gather_split(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
                  const uint32_t *places, struct split_keys keys, size_t cost,
                  const struct footprint *queued);
void gather_all_shards(struct client *c, const struct command_spec *spec, struct slice text,
                       gather_finisher *finished, void *owner);

/* WAIT and its like: asks the shards that the client wrote to (all, if it wrote nothing), each on a
 * connection of the client's own. It blocks, and nobody else is behind it. */
void gather_wait(struct client *c, const struct command_spec *spec, struct slice text);
/* Queues a command for the copies of a place, or a flush for all servers (copy_request.h). */
void gather_copies(struct client *c, const struct command_spec *spec, const struct slice *words, int count,
                   uint32_t place);

/* Sends `words` to one shard, for a deferred request whose client is still connected. */
void gather_one_more(struct request *whole, uint16_t shard, const struct slice *words, int count,
                     gather_finisher *finished, void *owner);
/* To the owner of a place. It follows redirects in order, and waits for a failover. */
void gather_place_more(struct request *whole, uint32_t place, const struct slice *words, int count,
                       gather_finisher *finished, void *owner);
void gather_all_more(struct request *whole, struct slice text, gather_finisher *finished, void *owner);
/* Like gather_all_more for `words`, which count as the command `spec`. */
void gather_all_as(struct request *whole, const struct command_spec *spec, const struct slice *words,
                   int count, gather_finisher *finished, void *owner);

/* One step of a request that takes several: a command for each shard that can have keys. */
struct gather_round {
    struct slice text;
    /* Unless empty, this command comes before and after it on the same connection. For part i, their replies
     * are parts part_count + i and 2 * part_count + i. */
    struct slice check;
    /* The checks run as the proxy's user instead, each after the reply before it, because the client's user
     * may lack the right. The round and its texts are then borrowed until it has finished. */
    bool checks_apart;
    bool to_every_server; /* also replicas, and shards without slots; it has no checks */
    bool to_one;          /* only `shard` is asked */
    uint16_t shard;
    bool is_private; /* on connections of the client's own, until `finished` calls gather_end_wait */
    bool is_long; /* if private: a read that has no timeout while its server works, and is lost at a failover
                   */
    bool fails_at_halt;           /* see skipped_request_is_error */
    bool skips_ejected;           /* servers of a pool, unless all are */
    bool as_proxy;                /* with the rights of the proxy's user */
    bool tells_share;             /* REQUEST_NEEDS_SHARE */
    struct gather_budget *budget; /* may be NULL */
};
/* The `first` of each part is its shard. `finished` may run before this returns. */
void gather_round(struct request *whole, const struct gather_round *round, gather_finisher *finished,
                  void *owner);

/* Asks the first shard that is up, on a connection of the client's own. The client waits as in WAIT, until
 * `finished` calls gather_end_wait. */
void gather_first_shard(struct request *whole, struct slice text, gather_finisher *finished, void *owner);
void gather_end_wait(struct client *c);

/* A gather's `finished` for DEBUG DIGEST. */
bool gather_digest(struct gather *g);
/* Writes one reply for those of all parts. */
void gather_merge(const struct gather *g, struct buf *out);

#endif
