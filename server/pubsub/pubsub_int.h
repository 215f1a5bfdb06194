/* What the files of pubsub share. */
#ifndef TORC_PUBSUB_PUBSUB_INT_H
#define TORC_PUBSUB_PUBSUB_INT_H

#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "server/keyspace/request/unit.h"
#include "server/pubsub/bundle.h"
#include "server/pubsub/count_table.h"
#include "server/pubsub/tail.h"

/* A name with subscribers: gone with the last of them. */
struct channel {
    struct link link;          /* in pubsub.kinds[].all */
    struct link subscriptions; /* by order of subscribing */
    size_t count;
    size_t uncounted; /* of those, by members that have `proxy_counts` or are silent */
    size_t silent;    /* of those, by sessions with SESSION_SILENT */
    size_t name_len;
    char name[];
};

struct ordered_downlink {
    struct session *session;
    uint64_t move_id; /* the last move at whose target its proxy has subscribed */
    /* See tail.h. */
    bool takes_numbers, has_position;
    bool has_resumed;  /* in this term; until then, its messages wait in the tail */
    uint64_t position; /* that its proxy has told last; 0: it has heard nothing of this shard */
};

struct subscription {
    struct link in_channel, in_member;
    struct channel *channel;                 /* borrowed */
    struct session *session;                 /* borrowed */
    const struct ordered_downlink *downlink; /* borrowed; NULL unless the session is one */
};

struct pubsub_member {
    struct map names[PUBSUB_KINDS];   /* name → subscription */
    struct link order[PUBSUB_KINDS];  /* subscriptions, by order of subscribing */
    struct count_table *proxy_counts; /* owned, one for each kind; NULL: it reports none */
    size_t bytes;                     /* memory that the subscriptions take */
    struct resp_writer waiting;       /* messages that wait for the end of the session's own command */
};

struct pubsub {
    struct keyspace *keyspace;
    struct exec *exec;
    struct {
        struct map names; /* name → channel */
        struct link all;
        struct count_table proxy_counts; /* the sums of the members' that are not silent */
    } kinds[PUBSUB_KINDS];
    struct hash_secret counts_secret;
    size_t silent_sessions;
    struct buf message; /* the one being encoded; its memory is used again */
    int notify;         /* option notify-keyspace-events: enum notify_class */
    struct unit_observer observer;

    struct bundle_cluster cluster; /* all NULL without cluster mode */
    struct map downlinks;          /* id → session, of those that get the marks of bundles */
    struct bundle *bundle;         /* that takes the messages now, or NULL */
    struct bundle turn_bundle;     /* for transactions on this shard alone */
    uint64_t clock;
    struct buf mark; /* the one being encoded */

    struct map ordered_downlinks;  /* id → struct ordered_downlink, owned */
    struct map ordered_publishers; /* id → session, of those whose replies wait for the relay */
    uint64_t role_version;         /* of the last ordering_announce */
    struct tail tail;
    uint64_t journaled_messages; /* grows whenever the tail journals one */
};

static inline struct slice pubsub_session_key(const struct session *s) {
    return (struct slice){(const char *)&s->id, sizeof(s->id)};
}

/* A message on its way to the subscribers. */
struct publication {
    struct slice channel, text;
    bool sharded;
    bool is_journaled, is_resent; /* as in struct relay_entry */
    uint64_t id, number;          /* see tail.h; 0: it has none yet */
};

enum receivers { TO_ORDERED_DOWNLINKS = 1, TO_OTHERS = 2, TO_ALL = TO_ORDERED_DOWNLINKS | TO_OTHERS };
/* Like pubsub_publish, and also counts the subscribers that it leaves out. */
size_t pubsub_publish_to(struct pubsub *ps, struct publication p, enum receivers to);
/* Pushes a message of the tail to one downlink, for each of its subscriptions that matches. */
void pubsub_push_again(struct pubsub *ps, struct session *s, struct publication *p);
/* What the session's next reply waits for. */
struct durability_wait *pubsub_wait_of(struct pubsub *ps, struct session *s);

static inline struct slice channel_name(const struct channel *ch) {
    return (struct slice){ch->name, ch->name_len};
}

/* Where the confirmation of a subscription goes: into the reply, or, where CLIENT REPLY silences that, to the
 * messages that wait for the command's end. */
struct resp_writer *pubsub_confirmations(struct pubsub *ps, struct session *s);

/* The option, and what becomes of a change (notify.c). */
void notify_register_options(void *ps, struct conf *conf);
void notify_start(struct pubsub *ps);

/* What pubsub_publish would return. */
size_t pubsub_count_receivers(const struct pubsub *ps, struct slice channel, bool sharded);
/* Appends an encoded push, and sets its first byte for the session's protocol. */
void pubsub_push(struct session *s, const struct session *running, const struct buf *message);

/* The part of pubsub_subscribers that downlinks have reported. */
size_t pubsub_proxy_count(const struct pubsub *ps, enum pubsub_kind kind, struct slice name);

/* --- tail.c --- */
/* Begins or ends a term. Call it before publishing. */
void tail_follow_role(struct pubsub *ps);
void tail_note_lost_downlink(struct pubsub *ps);
/* The id of the next message of the running request. */
uint64_t tail_identify(struct pubsub *ps, struct slice channel, struct slice text);
/* The push that must precede the message. It gives the message its number. `pattern` may have no pointer. */
const struct buf *tail_mark(struct pubsub *ps, struct publication *p, struct slice pattern);
/* After the pushes, for a message with a number, or for any while the server may lack downlinks. */
void tail_add(struct pubsub *ps, struct publication *p);
/* Until tail_note_relayed, a successor of this server would relay the message. */
void tail_add_unrelayed(struct pubsub *ps, unsigned slot, const struct relay_entry *e);

/* --- bundle.c --- */
static inline bool bundle_holds(const struct pubsub *ps) {
    return ps->bundle && ps->bundle->holds;
}
/* Does PUBLISH or SPUBLISH, here and at the other servers. Returns the number of receivers here. */
size_t bundle_publish(struct pubsub *ps, struct slice channel, struct slice message, bool sharded,
                      bool in_transaction);
/* Whether another shard of the deployment owns the channel's ordering slot. */
bool bundles_is_foreign(const struct pubsub *ps, struct slice channel, bool sharded);
uint64_t bundles_next_stamp(struct pubsub *ps); /* in cluster mode */
bool bundles_can_relay(const struct pubsub *ps);
/* While there is a bundle: the push that must precede a message to this session, or NULL. */
const struct buf *bundle_mark_for(struct pubsub *ps, const struct session *s);
void bundles_session_gone(struct pubsub *ps, const struct session *s);
void bundles_deinit(struct pubsub *ps);

#endif
