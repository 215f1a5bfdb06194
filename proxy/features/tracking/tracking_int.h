/* State and functions that are shared by the tracking*.c files. */
#ifndef TORC_PROXY_TRACKING_INT_H
#define TORC_PROXY_TRACKING_INT_H

#include "common/slots/slots.h"
#include "common/tracking/readers.h"
#include "proxy/features/tracking/tracking.h"
#include "proxy/servers/tracking/tracking_conns.h"

#define TRACKING_PARTS 64 /* partitions of the key table; a slot lies in exactly one */

struct tracker {
    struct link all;
    struct link waits; /* in tracking.starting or tracking.settling */
    struct client *client;
    struct tracking_mode mode;
    struct tracking_conns *conns; /* its own set, with NOLOOP; else NULL */
    bool is_on;                   /* CLIENT TRACKING ON has been answered with OK */
    bool finds_target;            /* its REDIRECT target is being looked up */
    bool cache_is_empty;          /* it got a full invalidation and has read nothing since */
    struct request *whole;        /* the CLIENT TRACKING in progress, or NULL; at most one */
    struct tracking_request pending;
    struct slice *prefixes; /* owned; the prefixes of `pending` */
    uint64_t remote_target; /* the latest REDIRECT target that was found at another proxy */
    /* tracking_writes.c */
    uint64_t written_shards; /* upstream.bit of those where its queued requests may change cached keys */
    uint64_t synced_serial;  /* the invalidations for its requests up to this one have arrived */
    struct write_barrier *barrier; /* in flight, or NULL */
};

struct tracking {
    struct clients *clients;
    struct thread *thread;
    struct servers *servers;
    struct map_listener listener;
    struct tracking_conns *reads; /* shared by all without BCAST or NOLOOP; NULL until needed */
    struct readers_table keys[TRACKING_PARTS];
    struct readers_pool readers; /* shared by all partitions */
    unsigned hand;
    struct link trackers, broadcasts;
    struct link starting; /* NOLOOP trackers that have yet to open their connections */
    struct link settling; /* trackers that wait for shared connections */
    bool has_sent;        /* the end of the turn has left output for the next one */
    size_t count;
    struct map by_id;          /* client id → struct tracker; has `count` entries, as `trackers` has */
    struct map targets;        /* client id → struct client that is a REDIRECT target */
    struct link redirected;    /* messages for those targets, sent at the end of the turn */
    struct link late_barriers; /* struct write_barrier: they wait until no table is `unnotified` */
    /* tracking_heartbeats.c */
    struct link senders; /* by the time of their last heartbeat */
    struct map senders_by_key;
    uint64_t ticks;
    uint64_t first_id; /* of its first tracking client; names the thread to other proxies */
};

static inline struct readers_table *part_of(struct tracking *t, struct slice key) {
    return &t->keys[slots_of_key(key) % TRACKING_PARTS];
}

/* Whether a client may cache the reply. */
static inline bool tracking_is_read(const struct command_spec *spec) {
    return spec->flags & COMMAND_READONLY || spec->acl & ACL_SCRIPTING;
}

/* --- messages (tracking_messages.c) --- */

/* Sends an invalidation of `keys`, or of everything if `keys` is NULL. A blocked client normally gets it
 * at once; with `behind` it waits for the pending reply, however long that takes. */
void tracking_send(struct tracker *to, const struct slice *keys, size_t count, bool behind);
void tracking_send_all(struct tracker *to);
/* Looks up the REDIRECT target on its thread. `found` gets the result unless the client has left. */
void tracking_find_target(struct tracker *t, void (*found)(struct tracker *t, bool is_there));
void redirected_send(struct tracking *t);
/* Sends copies of the invalidations that wait behind unanswered requests. */
void tracking_send_queued(struct tracker *t);
/* The same for REDIRECT, but only those that no read precedes. Returns their number, and calls
 * writes_step_done for each when its target has it. */
unsigned tracking_redirect_queued(struct tracker *t);
void redirected_free(struct tracking *t);
/* Publishes `text` to the target's mailbox, as the request `r`. */
void tracking_mail(struct tracking *t, struct request *r, uint64_t target, struct slice text);
/* Passes encoded keys, or "" for all, to a REDIRECT target of this thread. Returns false if it is gone. */
bool tracking_tell_target(struct tracking *t, uint64_t target, struct slice keys);

/* --- REDIRECT between proxies (tracking_heartbeats.c) --- */

#define HEARTBEAT_MARK '?' /* the first byte of mail that is no invalidation */

void heartbeats_write(const struct tracking *t, struct buf *text);
void heartbeats_take(struct client *target, struct slice text);
void heartbeats_deinit(struct tracking *t);

/* --- a client's own writes (tracking_writes.c) --- */

void writes_note(struct tracker *t, const struct command_spec *spec, const struct slice *argv, int argc);
void writes_forget(struct tracker *t);
void writes_step_done(struct write_barrier *barrier);
void writes_resume(struct tracking *t); /* lets `late_barriers` go on, if they may */

/* --- BCAST (tracking_prefixes.c) --- */

void prefixes_join(struct tracker *t, const struct slice *prefixes, int count);
void prefixes_leave(struct tracker *t);
/* True if the connections for all of the client's prefixes are ready. Sets *refusal if a server has
 * refused tracking. */
bool prefixes_are_ready(const struct tracker *t, const char **refusal);
/* tracking_conns_ping for the connections of its prefixes. */
unsigned prefixes_ping(const struct tracker *t, void (*done)(struct request *r), void *owner);
bool prefixes_follow_moves(const struct tracking *t); /* all their sets do */
size_t prefixes_count(const struct tracking *t);      /* prefixes with at least one client */
void trackers_settle(struct tracking *t); /* tracking.c: answers pending CLIENT TRACKING commands */

#endif
