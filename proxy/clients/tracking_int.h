/* What the files of tracking share. */
#ifndef TORC_PROXY_TRACKING_INT_H
#define TORC_PROXY_TRACKING_INT_H

#include "common/tracking/readers.h"
#include "proxy/clients/tracking.h"
#include "proxy/servers/tracking_conns.h"

#define TRACKING_PARTS 64 /* of the table, by slot: one that moved concerns one of them */

struct tracker {
    struct link all;
    struct client *client;
    struct tracking_mode mode;
    struct tracking_conns *conns; /* of its own: it has NOLOOP */
    bool is_on;                   /* it was answered with OK once */
    bool finds_target;            /* the client that shall get its messages */
    bool cache_is_empty;          /* it was told to forget everything, and has read nothing since */
    struct request *whole;        /* CLIENT TRACKING's, while it is under way; NULL: it is not */
    struct tracking_request pending;
    struct slice *prefixes; /* owned; those of the wish */
};

struct tracking {
    struct clients *clients;
    struct thread *thread;
    struct servers *servers;
    struct map_listener listener;
    struct tracking_conns *reads; /* of all who track keys, but for those with NOLOOP; NULL: nobody does */
    struct readers_table keys[TRACKING_PARTS];
    struct readers_pool readers; /* of all parts */
    unsigned hand;
    struct link trackers, broadcasts;
    size_t count;
    struct map by_id;       /* a client's id → struct tracker */
    struct map targets;     /* an id → struct client that gets the messages of others */
    struct link redirected; /* messages for those, which leave at the end of the turn */
};

/* --- messages (tracking_messages.c) --- */

/* `keys` NULL: everything shall be forgotten. `behind`: the reply to what the client waits for concerns them,
 * however long it takes. */
void tracking_send(struct tracker *to, const struct slice *keys, size_t count, bool behind);
void tracking_invalidate_all(struct tracker *to);
/* Looks for the client that shall get the messages; `found` is called in any case. */
void tracking_find_target(struct tracker *t, void (*found)(struct tracker *t, bool is_there));
void redirected_free(struct tracking *t);
struct slice tracking_id(const uint64_t *id); /* as a key of the maps */

/* --- BCAST (tracking_prefixes.c) --- */

void prefixes_join(struct tracker *t, const struct slice *prefixes, int count);
void prefixes_leave(struct tracker *t);
/* All lanes of the client's prefixes are ready, or one cannot be, for the reason in *refusal. */
bool prefixes_are_ready(const struct tracker *t, const char **refusal);
size_t prefixes_count(const struct tracking *t); /* that somebody listens for */
void trackers_settle(struct tracking *t);        /* tracking.c: who waits for servers may be through */

#endif
