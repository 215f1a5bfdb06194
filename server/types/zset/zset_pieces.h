/* The members of a type's table that hand out pieces, for all types that are stored as sorted sets. */
#ifndef TORC_TYPES_ZSET_PIECES_H
#define TORC_TYPES_ZSET_PIECES_H

#include "server/types/zset/zset_int.h"

/* The tree has the marks. The table of members only points to the walk, which keeps both in place. */
struct zset_walk {
    struct items_walk members;
    struct rank_tree *ranks;
    struct rank_walk ranked;
};

void zset_measure(const struct entry *e, struct value_head *head);
uint64_t zset_pieces(const struct entry *e, uint64_t cursor, size_t elements, piece_visit *visit, void *arg);
struct value_walk *zset_walk_of(const struct entry *e);
void zset_walk_begin(struct value_walk *w, const struct entry *e);
bool zset_walk_step(struct value_walk *w, size_t *budget);
struct entry *zset_walk_end(struct value_walk *w);

#define ZSET_WALK_OPS                                                                                        \
    {sizeof(struct zset_walk), value_is_tree,  zset_walk_of,                                                 \
     zset_walk_begin,          zset_walk_step, .end = zset_walk_end}

#endif
