/* What the files of tracking share. */
#ifndef TORC_TRACKING_TRACKING_INT_H
#define TORC_TRACKING_TRACKING_INT_H

#include "common/base/list.h"
#include "common/base/map.h"
#include "common/tracking/mode.h"
#include "common/tracking/readers.h"
#include "server/keyspace/unit.h"
#include "server/tracking/tracking.h"

#define TRACKING_TABLES 256 /* by the hash of a key: each is small enough to be resized within a turn */

/* A beginning of keys, for those who track by BCAST. */
struct prefix {
    struct link due;           /* in tracking.due while there are keys */
    struct map keys;           /* changed in this turn → who changed it, an id + 1 */
    struct tracker **trackers; /* owned; the trackers are borrowed */
    size_t count;
    size_t len;
    char bytes[];
};

/* A session that tracks: SESSION_TRACKS says that there is one. */
struct tracker {
    struct link all, due;
    struct session *session;
    struct tracking_mode mode; /* its prefixes → struct prefix, borrowed */
    size_t prefix_bytes;       /* memory that its prefixes take, as if nobody shared them */
    struct buf put_off;        /* keys that wait for the end of its command: length and bytes of each */
};

struct tracking {
    struct tracking_parts parts;
    int64_t max_keys; /* tracking-table-max-keys; 0: any number */
    struct readers_pool readers;
    struct readers_table tables[TRACKING_TABLES];
    unsigned hand;      /* the table that gives up a key next */
    size_t keys_before; /* how many there were when the limit was last looked at */
    struct map prefixes;
    size_t prefix_len_max;
    struct map by_id; /* a session's id → struct tracker, owned */
    struct link trackers, due_trackers, due_prefixes;
    size_t tracker_count;
    bool flushed; /* all data went: all shall be forgotten */
    struct exec_observer reads;
    struct unit_observer changes;
};

struct tracker *tracker_of(const struct tracking *t, const struct session *s); /* NULL: it tracks nothing */
/* Somebody begins to track, or the last one has stopped. */
void tracking_observe(struct tracking *t);

/* --- messages: who is told, and in which words (messages.c) --- */

/* `keys` NULL: everything shall be forgotten. */
void tracking_send(const struct tracking *t, struct tracker *to, const struct slice *keys, size_t count);

/* --- prefixes (prefixes.c) --- */

void prefix_add(struct tracking *t, struct tracker *tracker, struct slice bytes);
void prefixes_leave(struct tracking *t, struct tracker *tracker);
void prefixes_changed(struct tracking *t, struct slice key, uint64_t by);
void prefixes_flush(struct tracking *t);

#endif
