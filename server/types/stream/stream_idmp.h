/* What a stream remembers for idempotent XADD: for each producer, the idempotent ids of its latest entries.
 *
 * An id is forgotten when its producer has `size_max` newer ones, or `duration_s` after the time in its
 * entry's id. It outlives its entry. A stream has this state from its first idempotent XADD or XCFGSET on. */
#ifndef TORC_TYPES_STREAM_IDMP_H
#define TORC_TYPES_STREAM_IDMP_H

#include "common/base/list.h"
#include "server/ds/id_tree.h"
#include "server/ds/name_index.h"

#define STREAM_IDMP_DURATION_DEFAULT 100
#define STREAM_IDMP_DURATION_MAX     86400
#define STREAM_IDMP_SIZE_DEFAULT     100
#define STREAM_IDMP_SIZE_MAX         10000

struct stream_idmp_settings {
    uint32_t duration_s, size_max;
};

/* The state without its ids. */
struct stream_idmp_summary {
    struct stream_idmp_settings settings;
    uint64_t added, duplicates; /* ever */
};
#define STREAM_IDMP_UNUSED                                                                                   \
    ((struct stream_idmp_summary){.settings = {STREAM_IDMP_DURATION_DEFAULT, STREAM_IDMP_SIZE_DEFAULT}})

/* One idempotent id. */
struct stream_iid {
    struct link link;                 /* in its producer's `oldest_first` */
    struct stream_producer *producer; /* borrowed */
    struct stream_id entry;
    struct stream_id deadline; /* its key in `deadlines`: a time and a serial number */
    size_t name_len;
    char name[];
};

/* Exists only while it has ids. */
struct stream_producer {
    struct link oldest_first;           /* struct stream_iid, owned */
    struct name_index by_name;          /* the same; empty in the copy that a walk owns */
    size_t count, bytes;                /* of the ids */
    struct stream_producer **walk_slot; /* where a walk that has yet to visit it points to it; or NULL */
    size_t name_len;
    char name[];
};

struct stream_idmp {
    struct stream_idmp_summary summary;
    struct name_index producers; /* owned */
    struct id_tree deadlines;    /* each value points to a struct stream_iid */
    uint64_t serial;
    size_t *walk_copied_bytes; /* borrowed from the walk under way, or NULL */
};

static inline struct slice stream_producer_name(const struct stream_producer *p) {
    return (struct slice){p->name, p->name_len};
}
static inline struct slice stream_iid_name(const struct stream_iid *iid) {
    return (struct slice){iid->name, iid->name_len};
}

struct stream_idmp *stream_idmp_create(struct stream_idmp_summary summary);
struct stream_idmp *stream_idmp_copy(const struct stream_idmp *idmp);
/* Frees up to `budget` allocations (decreased); true when it is gone. */
bool stream_idmp_free_step(struct stream_idmp **idmp, size_t *budget);
/* Estimated from so many producers; 0: all. */
size_t stream_idmp_memory(const struct stream_idmp *idmp, size_t samples);

/* NULL if the id is unknown, or past its deadline at `now_ms`. */
const struct stream_iid *stream_idmp_find(const struct stream_idmp *idmp, struct slice producer,
                                          struct slice name, int64_t now_ms);
/* Remembers an id as its producer's newest, in place of an equal one. It stays at least until
 * `keep_until_ms`, even if its entry is older than the duration. */
void stream_idmp_record(struct stream_idmp *idmp, struct slice producer, struct slice name,
                        struct stream_id entry, int64_t keep_until_ms);
void stream_idmp_forget_producer(struct stream_idmp *idmp, struct slice producer);
/* Forgets up to `budget` ids whose deadline is before `now_ms`. */
void stream_idmp_expire(struct stream_idmp *idmp, int64_t now_ms, size_t budget);
/* The earliest deadline; false if there are no ids. */
bool stream_idmp_next_deadline(const struct stream_idmp *idmp, int64_t *deadline_ms);

/* --- for walks (stream_walk.h) --- */

/* Fills `slots` with all producers. One that changes later first leaves a copy of itself in its slot. */
void stream_idmp_walk_begin(struct stream_idmp *idmp, struct stream_producer **slots, size_t *copied_bytes);
/* The walk has visited what one slot held. */
void stream_idmp_walk_visited(struct stream_producer *p);
/* Before the state is taken from its stream: the walk gets copies of all that it has yet to visit. */
void stream_idmp_walk_detach(struct stream_idmp *idmp);

#endif
