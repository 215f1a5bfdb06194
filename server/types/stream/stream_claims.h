/* The order in which XREADGROUP CLAIM takes a group's pending entries: first those that XNACK released, in
 * the order of their release, then the others by the time of their last delivery.
 *
 * A group has no such index until its first XNACK or CLAIM. Released entries are always in it. The others are
 * added by stream_group_index_claims, a bounded number at a time, in the order of their ids. */
#ifndef TORC_TYPES_STREAM_CLAIMS_H
#define TORC_TYPES_STREAM_CLAIMS_H

#include "server/ds/id_tree.h"

struct stream_claims {
    struct id_tree order;          /* by position; each value is a pending id */
    struct id_tree positions;      /* by pending id; each value is its key in `order` */
    uint64_t serial;               /* of the latest position */
    size_t released;               /* entries without a consumer */
    struct stream_id filled_below; /* unless `filled`, only released entries are indexed from this id on */
    bool filled;
};

struct stream_claims *stream_claims_create(void);
/* Frees up to `budget` allocations (decreased); true when it is gone. */
bool stream_claims_free_step(struct stream_claims **claims, size_t *budget);
size_t stream_claims_memory(const struct stream_claims *claims);

/* Moves a pending id behind the other released ones, or behind those delivered no later than that. */
void stream_claims_put_released(struct stream_claims *claims, struct stream_id id);
void stream_claims_put_delivered(struct stream_claims *claims, struct stream_id id, int64_t delivered_ms);
/* Puts an id that is not indexed at a free position. */
void stream_claims_insert(struct stream_claims *claims, struct stream_id id, struct stream_id position);
/* Takes the id out, if it is indexed. */
void stream_claims_drop(struct stream_claims *claims, struct stream_id id);
bool stream_claims_is_released(const struct stream_claims *claims, struct stream_id id);

/* A cursor over the ids in the order of claiming; the first `released` of them are the released ones. Go on
 * with id_cursor_next. */
static inline bool stream_claims_first(struct id_cursor *at, const struct stream_claims *claims) {
    return id_cursor_seek(at, &claims->order, STREAM_ID_MIN);
}
static inline struct stream_id stream_claims_id(const struct id_cursor *at) {
    return *(const struct stream_id *)at->value;
}

#endif
