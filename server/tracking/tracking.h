/* Client-side caching: clients that keep what they read are told when it changes.
 *
 *      GET k by a tracking session ─► table: k → ids of sessions
 *      k changes ─► each of them gets "invalidate [k]", and k leaves the table
 *      BCAST: k changes ─► prefixes that k begins with ─► at the end of the turn, all keys of a prefix at once
 *
 * A key of any database counts as one. The table holds tracking-table-max-keys: beyond that, sessions are
 * told to forget some key, which costs them one more read and is never wrong. While nobody tracks, nothing is
 * observed. */
#ifndef TORC_TRACKING_TRACKING_H
#define TORC_TRACKING_TRACKING_H

#include "common/conf/conf.h"
#include "common/metrics/info.h"
#include "server/exec/exec.h"

struct tracking;

struct tracking_parts {
    struct exec *exec; /* all are borrowed, and outlive the tracking */
    struct keyspace *keyspace;
    struct net *net;
    struct session *(*session_by_id)(const struct net *net, uint64_t id); /* NULL: it has gone */
};

/* Declares the option (before loading). The conf is destroyed before. */
struct tracking *tracking_create(struct conf *conf);
void tracking_start(struct tracking *t, const struct tracking_parts *parts);
void tracking_destroy(struct tracking **t);

/* Tells what was put off in this turn; before its replies are sent, and not while a script is aside. */
void tracking_turn_end(struct tracking *t);
/* The next turn has keys to forget or to free: the loop must not sleep. */
bool tracking_has_work(const struct tracking *t);

/* Keys that others own from now on, by another slot map: nobody will tell of their changes here. */
void tracking_keys_lost(struct tracking *t, bool (*is_lost)(void *owner, struct slice key), void *owner);

/* The session tracks nothing any more: RESET, and before it is freed. */
void tracking_stop(struct tracking *t, struct session *s);

/* For CLIENT LIST: appends "t", "R" and "B" as they apply; where its messages go, -1: it does not track. */
void tracking_describe(const struct tracking *t, const struct session *s, struct buf *out);
int64_t tracking_redirect(const struct tracking *t, const struct session *s);

/* Memory that the session is charged with for its prefixes. */
size_t tracking_session_bytes(const struct tracking *t, const struct session *s);

size_t tracking_clients(const struct tracking *t);
/* Its fields of INFO stats. */
void tracking_register_info(struct tracking *t, struct info_registry *registry);

/* CLIENT TRACKING, CACHING, GETREDIR, TRACKINGINFO. Module: the tracking. */
extern const struct command_binding tracking_bindings[];

#endif
