/* The walk of one large value. It hands out each piece that the value had when the walk began, exactly once
 * and as it was then, whatever is added, removed or changed meanwhile.
 *
 *      value_walk_step ──────────────────────────► piece
 *      the type, just before it changes a piece ───┘  (the pre-image)
 *
 * A type whose pieces have an order copies a piece that is about to change, and tells it in its turn. A type
 * whose pieces have none tells it at once: early.
 *
 * The walk holds the value's body, not its entry, which may be renamed or moved meanwhile. The body must not
 * be freed before the walk has ended. */
#ifndef TORC_TYPES_VALUE_WALK_H
#define TORC_TYPES_VALUE_WALK_H

#include "server/value/value.h"

struct value_walk {
    struct value_head head; /* of the value at the beginning */
    piece_visit *visit; /* NULL: pieces are no longer wanted, and the walk goes on only to clear its marks */
    void *arg;
    bool stepping; /* inside value_walk_step; a piece that is told at any other time is early */
    /* Set by the type, at the beginning or later: from here on, RDB may hold the pieces in any order. */
    bool unordered;
};

/* A step's budget is in buckets of a hash table. Copying a few kilobytes costs this much. */
#define WALK_NODE_COST 4

/* Whether a value can be walked in pieces. */
static inline bool value_walk_can(const struct entry *e) {
    return type_of(e)->walk.can && type_of(e)->walk.can(e);
}
/* The walk that a value is under; NULL: none. */
struct value_walk *value_walk_of(const struct entry *e);
/* No other walk of that value may be under way. */
struct value_walk *value_walk_begin(const struct entry *e, piece_visit *visit, void *arg);
/* Tells pieces until the budget (decreased) is spent; false when it is through. */
bool value_walk_step(struct value_walk *w, size_t *budget);
/* Bytes of the pre-images that were copied. */
size_t value_walk_copied(const struct value_walk *w);
/* Frees a walk that is through. What it kept of the value and is large itself is returned as an entry, the
 * caller's; or NULL. */
struct entry *value_walk_end(struct value_walk **w);

/* For the types. */
static inline void value_walk_tell(const struct value_walk *w, const void *piece) {
    if (w->visit) w->visit(w->arg, piece);
}
/* A walk_ops.can for the types whose large encoding is ENC_TREE. */
bool value_is_tree(const struct entry *e);

#endif
