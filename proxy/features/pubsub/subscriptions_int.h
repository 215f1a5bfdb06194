/* What subscriptions.c, the side of the servers, shares with subscribers.c, the side of the clients. */
#ifndef TORC_PROXY_SUBSCRIPTIONS_INT_H
#define TORC_PROXY_SUBSCRIPTIONS_INT_H

#include "proxy/features/pubsub/channel_moves.h"
#include "proxy/features/pubsub/copy_events.h"
#include "proxy/features/pubsub/downlinks.h"
#include "proxy/features/pubsub/subscriptions.h"

#define INVALIDATION_CHANNEL "__redis__:invalidate"

enum kind { KIND_CHANNEL, KIND_PATTERN, KIND_SHARDED, KINDS }; /* as VERB_SUBSCRIBERS numbers them */

static const struct {
    const char *subscribe, *unsubscribe; /* as the replies name them, and as commands */
    char mark;                           /* first byte of the key in the maps */
} kinds[KINDS] = {{"subscribe", "unsubscribe", 'c'},
                  {"psubscribe", "punsubscribe", 'p'},
                  {"ssubscribe", "sunsubscribe", 's'}};

struct channel {
    enum kind kind;
    struct link members;
    unsigned clients;       /* members that are not leaving; with none, it is subscribed at no server */
    struct upstream *owner; /* NULL: everywhere, or nobody owns the slot */
    const struct upstream *second; /* the other side of a move, a substitute, or NULL; only compared */
    /* Scripts and older proxies publish at the slot of the channel's name. A server that takes no counts
     * needs a subscription there. */
    uint32_t place, counted_place;
    const struct upstream *counted; /* the owner of `counted_place`; NULL: it needs no subscription */
    uint64_t epoch;                 /* servers.epoch at which it was subscribed */
    const struct upstream *sender;  /* of a sharded one: where its last message came from; only compared */
    struct buf waiting;             /* messages from another server, which must not overtake those */
    bool everywhere;
    bool has_changed_home; /* `counted_place` is its former place */
    bool gets_events;      /* keyspace events can match it */
    bool confirmed;        /* of a sharded one: its owner has it */
    struct buf key;        /* mark and name */
};

struct subscriptions {
    struct clients *clients;
    struct servers *servers;
    struct thread *thread;
    struct map_listener listener;
    struct map channels;
    struct map patterns; /* those channels again, by name */
    struct channel_moves moves;
    int64_t moves_clock_us; /* see advance_moves_clock */
    int64_t pinged_us;
    unsigned pings; /* that are unanswered */
    struct copy_events copy_events;
    struct downlinks downlinks; /* each is its backend's `owner` */
    int64_t replicas_tried_us, checked_us;
    uint64_t searched_version; /* downlinks.version at the last search for owners */
    bool broken;               /* a downlink was lost */
    bool moved;                /* a sharded channel was refused because its slot is somewhere else */
    bool refused;              /* or for another reason */
    bool all_take_counts; /* all shards have accepted VERB_SUBSCRIBERS, and no server has declined it since */
    int64_t asked_again_us;
    int64_t waiting_us; /* when a channel last began to have waiting messages; 0: none has any */
    struct buf key;     /* scratch space */
    struct buf counts;  /* the next argument of VERB_SUBSCRIBERS */

    /* subscribers.c */
    struct link unsettled;    /* commands that wait for downlinks */
    struct link closing;      /* subscribers that may have missed a message */
    struct link partial;      /* subscribers that have missing_shards */
    uint64_t barrier;         /* the latest */
    struct io_timer turn_end; /* the commands of a turn share their counts' verb and their PINGs */
    bool awaits_merge;        /* a command waits only for messages that this thread holds back */
    size_t unlogged;          /* subscribers that were disconnected since the last tick */
};

static inline void *next_value(const struct map *m, size_t *cursor) {
    struct slice key;
    void *value;
    return map_next(m, cursor, &key, &value) ? value : NULL;
}

/* Walks the values of a map, as map_next does. */
#define VALUES_EACH(type, it, map)                                                                           \
    for (size_t it##_cursor = 0; it##_cursor == 0; it##_cursor = 1)                                          \
        for (type * it; (it = next_value(map, &it##_cursor)) != NULL;)

static inline struct slice name_of(const struct channel *ch) {
    return (struct slice){ch->key.ptr + 1, ch->key.len - 1};
}

static inline struct slice key_of(struct subscriptions *s, enum kind kind, struct slice name) {
    buf_clear(&s->key);
    buf_append_char(&s->key, kinds[kind].mark);
    buf_append_slice(&s->key, name);
    return buf_slice(&s->key);
}

static inline struct subscriptions *subscriptions_of(const struct backend *b) {
    return ((struct clients *)b->upstream->thread->members[CREW_CLIENTS])->subscriptions;
}

static inline const struct downlink *downlink_of(const struct upstream *u) {
    return u->push_conn ? u->push_conn->owner : NULL;
}

static inline bool is_unreachable(const struct upstream *u) {
    return downlink_of(u) == NULL || (!downlink_of(u)->is_established && u->failures);
}

/* --- subscriptions.c --- */

/* These two change a channel's `clients`. Call channels_send_counts after a series of them. */
struct channel *channel_add_client(struct subscriptions *s, enum kind kind, struct slice name);
void channel_remove_client(struct subscriptions *s, struct channel *ch);
void channels_send_counts(struct subscriptions *s);
void channel_free_if_unused(struct subscriptions *s, struct channel *ch);
/* Whether the channel would miss messages or events without a downlink to that shard's primary. */
bool channel_needs_shard(struct subscriptions *s, const struct channel *ch, uint16_t shard);

/* --- subscribers.c --- */

void subscribers_deliver(const struct channel *ch, struct slice message);
/* The channel may have missed a message of the shard with this upstream.bit; 0: of any shard. Frees nothing,
 * so it is safe in any callback. */
void subscribers_disconnect(struct subscriptions *s, const struct channel *ch, uint64_t shard_bit);
/* Answers the commands that need not wait any longer, which may free channels. */
void subscribers_settle(struct subscriptions *s);
/* Channels have changed servers, so the waiting commands need new confirmations. */
void subscribers_renew_barriers(struct subscriptions *s);
void subscribers_on_turn_end(struct io_timer *timer);
void subscribers_tend(struct subscriptions *s);

#endif
