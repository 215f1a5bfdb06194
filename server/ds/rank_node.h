/* The nodes of a rank tree. Internal to the tree.
 *
 *      leaf, 320 to 512   ┌──────┬─────────────────────┬──────────────────────────────────────────┐
 *                         │ base │ count, shift, room  │ word0 … word61: 16 bits of hint | item   │
 *                         └──────┴─────────────────────┴──────────────────────────────────────────┘
 *      inner, 2,032 bytes ┌───────┬─────────────┬──────────────┬──────────────┬─────────────┐
 *                         │ count │ order[0…62] │ first[0…62]  │ child[0…62]  │ below[0…62] │
 *                         └───────┴─────────────┴──────────────┴──────────────┴─────────────┘
 *
 * A leaf keeps no scores, only pointers; those fit 48 bits, the lowest of which is a mark for walks (items
 * are aligned to 8 bytes), and the 16 above them hold a hint of the score: its distance from the leaf's base
 * in steps of 2^shift, at least 0 and at most 65,535. Hints never decrease from item to item, so a search
 * looks at hints first and follows a pointer only where they are equal, which is seldom while scores differ.
 * That costs no memory and saves six cache misses of seven. A leaf gets a new scale when it is joined or
 * filled up, and when it was split so often that the old one tells too little.
 *
 * A leaf has room for what it holds, in whole cache lines, and moves when it needs another. At one size for
 * all, a third of the slots would be empty.
 *
 * An inner node keeps of each child the first item below it (its score as rank_score_order has it) and the
 * number of items. */
#ifndef TORC_DS_RANK_NODE_H
#define TORC_DS_RANK_NODE_H

#include "server/ds/rank_tree.h"

#define LEAF_ITEMS     62
#define INNER_CHILDREN 63
#define HINT_SHIFT     48
#define HINT_MAX       65535
#define WORD_MARK      ((uint64_t)1) /* the parity of the last walk that came to the item */
#define WORD_ITEM_MASK ((((uint64_t)1 << HINT_SHIFT) - 1) & ~WORD_MARK)

struct rank_leaf {
    uint64_t base;
    uint16_t count;
    uint8_t shift;
    uint8_t room; /* words, at most LEAF_ITEMS */
    uint64_t words[];
};
#define LEAF_BYTES(room) (sizeof(struct rank_leaf) + (room) * sizeof(uint64_t))
_Static_assert(LEAF_BYTES(LEAF_ITEMS) == 512, "a leaf fills its size class");

struct rank_inner {
    size_t count;
    uint64_t order[INNER_CHILDREN];
    const struct rank_item *first[INNER_CHILDREN];
    void *child[INNER_CHILDREN];
    size_t below[INNER_CHILDREN];
};
_Static_assert(sizeof(struct rank_inner) <= 2048, "an inner node fits its size class");

static inline struct rank_item *leaf_item(const struct rank_leaf *leaf, size_t at) {
    return (struct rank_item *)(uintptr_t)(leaf->words[at] & WORD_ITEM_MASK);
}
static inline uint64_t leaf_hint(const struct rank_leaf *leaf, uint64_t order) {
    if (order <= leaf->base) return 0;
    uint64_t steps = (order - leaf->base) >> leaf->shift;
    return steps < HINT_MAX ? steps : HINT_MAX;
}
static inline uint64_t leaf_word(const struct rank_leaf *leaf, uint64_t order, const struct rank_item *item,
                                 uint64_t mark) {
    return leaf_hint(leaf, order) << HINT_SHIFT | (uint64_t)(uintptr_t)item | mark;
}
static inline uint64_t leaf_mark(const struct rank_leaf *leaf, size_t at) {
    return leaf->words[at] & WORD_MARK;
}

/* Gives the leaf a scale that tells its items apart, with room at both ends. Where they all have one score,
 * steps stay as they are. */
void leaf_rescale(struct rank_leaf *leaf);

/* Moves all but the first `cut` items to an empty leaf. */
void leaf_split(struct rank_leaf *leaf, struct rank_leaf *more, size_t cut);
/* Moves items (children) between neighbours so that `left` has `left_count`; the rest is in `right`. Both
 * must have the room. */
void leaf_balance(struct rank_leaf *left, struct rank_leaf *right, size_t left_count);
void inner_balance(struct rank_inner *left, struct rank_inner *right, size_t left_count);

/* A gap for one more at `at`, or the closing of one. */
void leaf_open(struct rank_leaf *leaf, size_t at);
void leaf_close(struct rank_leaf *leaf, size_t at);
void inner_open(struct rank_inner *inner, size_t at);
void inner_close(struct rank_inner *inner, size_t at);

/* Leads a cursor, whose path is right down to `depth`, to the first item of at least that order (as
 * rank_score_order has it) below there, or, if `behind` is a member, to the first one behind that member at
 * that order; it may end up behind the last item of a leaf. */
void rank_cursor_descend(struct rank_cursor *c, unsigned depth, uint64_t order, const struct slice *behind);
/* For the walk under way: hands the item out if that was not done before. */
void rank_walk_item(struct rank_tree *t, struct rank_leaf *leaf, size_t at);

#endif
