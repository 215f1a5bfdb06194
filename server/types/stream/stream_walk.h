/* The walk of a large stream: hands out its nodes in their order, then its head, then its groups, then
 * the state of idempotent XADD, all as they were when the walk began.
 *
 * A node that the walk has not come to is not changed: the stream goes on with a copy, and the walk keeps the
 * node. A group is told whole, just before its first change if that comes first. A producer of idempotent ids
 * is copied before its first change. Internal to the types. */
#ifndef TORC_TYPES_STREAM_WALK_H
#define TORC_TYPES_STREAM_WALK_H

#include "server/types/stream/stream_group.h"

/* What a stream says of itself. */
struct stream_head {
    uint64_t length, entries_added;
    struct stream_id last_id, first_id, max_deleted_id;
    size_t groups;
};

/* A part of the state of idempotent XADD. A stream with any of ENTRY_STREAM_FLAGS has these parts. */
struct stream_idmp_part {
    enum { STREAM_IDMP_BEGIN, STREAM_IDMP_PRODUCER, STREAM_IDMP_END } kind;
    struct stream_idmp_summary summary;
    size_t producer_count;
    const struct stream_producer *producer; /* of STREAM_IDMP_PRODUCER */
};

static inline struct stream_head stream_head_of(const struct stream *s) {
    return (struct stream_head){s->length,   s->entries_added,  s->last_id,
                                s->first_id, s->max_deleted_id, s->groups.count};
}

/* A node with its id, or one of the other three. */
struct stream_piece {
    struct stream_id id;
    struct slice node;
    bool is_first; /* of the nodes */
    const struct stream_head *head;
    const struct stream_group *group;
    uint64_t entries_added; /* of that group's stream */
    const struct stream_idmp_part *idmp;
};
/* Visits the entries of a piece that is a node, except the deleted ones. */
void stream_piece_entries(const struct stream_piece *piece,
                          void (*visit)(void *arg, struct stream_id id, struct stream_pairs *pairs),
                          void *arg);

struct stream_walk_node {
    struct stream_id id;
    void *listpack; /* the stream's, or owned if `kept` */
    uint32_t room;  /* bytes of its allocation */
    bool kept;
};

struct stream_walk {
    struct stream_head head;
    struct stream_walk_node *nodes; /* owned, ascending */
    size_t count, at;
    struct stream_group **groups; /* owned array of borrowed groups; NULL: told */
    size_t group_at;
    bool head_told;
    uint8_t entry_flags;                /* stream_entry_flags at the beginning */
    struct stream_idmp_part idmp_part;  /* the one that was told last */
    struct stream_producer **producers; /* owned array, for stream_idmp_walk_begin */
    size_t idmp_parts_told;
    size_t copied_bytes; /* that nodes take which are there twice */
    void (*tell)(void *arg, const struct stream_piece *piece);
    void *arg;
};

/* Begins; `w`, with the last members set, is borrowed until the end. */
void stream_walk_begin(struct stream *s, struct stream_walk *w);
/* Tells one node, the head, one group or one part; *effort: how many elements that may have been. False when
 * it is through. */
bool stream_walk_step(struct stream *s, size_t *effort);
void stream_walk_end(struct stream *s);

#endif
