/* Searching and changing.
 *
 *                       [ inner: first, below … ]                 levels - 1
 *                      /            |            \
 *          [ inner ]          [ inner ]         [ inner ]
 *          /   |   \          /   |   \         /   |   \
 *       leaf leaf leaf     leaf leaf leaf    leaf leaf leaf       0
 *
 * A search is for a bound: a place between items, of which some are before it. Below an inner node it goes on
 * in the last child whose first item is before the bound, or in the leftmost.
 *
 * Insertion splits full nodes on its way down, so that it never has to come back up. At the right and left
 * edge of the tree a split leaves all but one in the older part: what comes in order packs its leaves.
 * Removal mends on its way up: a node less than a quarter full is joined with its neighbour if both fit in
 * seven eighths of a node, else they share evenly. So neither is undone by the next change.
 *
 * Everything that takes an item out, or changes its score, calls item_changes first: that is where a walk
 * under way takes it as it was. */
#include "common/base/panic.h"
#include "common/base/prefetch.h"
#include "common/base/slab.h"
#include "server/ds/budget.h"
#include "server/ds/rank_node.h"
#include "server/ds/tree_end.h"

#define LEAF_MIN    (LEAF_ITEMS / 4)
#define LEAF_JOIN   (LEAF_ITEMS * 7 / 8)
#define INNER_MIN   (INNER_CHILDREN / 4)
#define INNER_JOIN  (INNER_CHILDREN * 7 / 8)
#define LINE_BYTES  64
#define FIRST_SHIFT 34 /* steps of a new tree, until its scores tell better: whole numbers differ in them */

void rank_tree_init(struct rank_tree *t) {
    memset(t, 0, sizeof(*t));
}

size_t rank_tree_bytes(const struct rank_tree *t) {
    return t->leaf_bytes + t->inners * slab_good_size(sizeof(struct rank_inner));
}

/* --- nodes --- */

/* The room of the shortest leaf that holds so many. */
static uint8_t room_for(size_t count) {
    size_t lines = (LEAF_BYTES(count) + LINE_BYTES - 1) / LINE_BYTES;
    return (uint8_t)((lines * LINE_BYTES - sizeof(struct rank_leaf)) / sizeof(uint64_t));
}

static struct rank_leaf *leaf_create(struct rank_tree *t, uint8_t room) {
    struct rank_leaf *leaf = slab_alloc(LEAF_BYTES(room));
    leaf->room = room;
    t->leaf_bytes += LEAF_BYTES(room);
    leaf->base = 0;
    leaf->count = 0;
    leaf->shift = FIRST_SHIFT;
    t->leaves++;
    return leaf;
}

static struct rank_leaf *leaf_resize(struct rank_tree *t, struct rank_leaf *leaf, uint8_t room) {
    must(leaf->count <= room && room <= LEAF_ITEMS);
    t->leaf_bytes = t->leaf_bytes - LEAF_BYTES(leaf->room) + LEAF_BYTES(room);
    leaf = slab_realloc(leaf, LEAF_BYTES(leaf->room), LEAF_BYTES(room));
    leaf->room = room;
    return leaf;
}

/* Makes room for `count` items in the leaf that *link points to, and returns it. */
static inline struct rank_leaf *leaf_reserve(struct rank_tree *t, void **link, size_t count) {
    if (unlikely(count > ((struct rank_leaf *)*link)->room)) *link = leaf_resize(t, *link, room_for(count));
    return *link;
}

static struct rank_inner *inner_create(struct rank_tree *t) {
    struct rank_inner *inner = slab_alloc(sizeof(*inner));
    inner->count = 0;
    t->inners++;
    return inner;
}

static void leaf_free(struct rank_tree *t, struct rank_leaf *leaf) {
    t->leaf_bytes -= LEAF_BYTES(leaf->room);
    slab_free(leaf, LEAF_BYTES(leaf->room));
    t->leaves--;
}

static void inner_free(struct rank_tree *t, struct rank_inner *inner) {
    slab_free(inner, sizeof(*inner));
    t->inners--;
}

/* `height` of a leaf is 0. */
static size_t node_count(const void *node, unsigned height) {
    return height ? ((const struct rank_inner *)node)->count : ((const struct rank_leaf *)node)->count;
}

static bool node_full(const void *node, unsigned height) {
    return node_count(node, height) == (height ? INNER_CHILDREN : LEAF_ITEMS);
}

static size_t node_items(const void *node, unsigned height) {
    if (height == 0) return ((const struct rank_leaf *)node)->count;
    const struct rank_inner *inner = node;
    size_t items = 0;
    for (size_t i = 0; i < inner->count; i++)
        items += inner->below[i];
    return items;
}

static void set_first(struct rank_inner *inner, size_t at, const struct rank_item *item) {
    inner->order[at] = rank_score_order(rank_item_score(item));
    inner->first[at] = item;
}

static void set_child(struct rank_inner *inner, size_t at, void *node, unsigned height) {
    inner->child[at] = node;
    inner->below[at] = node_items(node, height);
    if (height == 0) {
        set_first(inner, at, leaf_item(node, 0));
    } else {
        inner->order[at] = ((const struct rank_inner *)node)->order[0];
        inner->first[at] = ((const struct rank_inner *)node)->first[0];
    }
}

static inline void item_changes(struct rank_tree *t, struct rank_leaf *leaf, size_t at) {
    if (unlikely(t->walk != NULL)) rank_walk_item(t, leaf, at);
}

/* Fetches what a search reads of a node, which lies anywhere in memory: its halving would wait for one line
 * after the other. */
static inline void fetch_node(const void *node) {
    _Static_assert(offsetof(struct rank_inner, first) <= LEAF_BYTES(LEAF_ITEMS), "as far as this fetches");
    for (size_t byte = 0; byte < LEAF_BYTES(LEAF_ITEMS); byte += LINE_BYTES)
        prefetch((const char *)node + byte);
}

/* --- searching --- */

/* A place between items: those before it have a lower score or, at this score, a lower member (or the very
 * member, with `after`). Without a member all of this score are before it, or none. With `by_member` scores
 * do not count. */
struct bound {
    uint64_t order;
    const struct slice *member; /* borrowed */
    bool after, by_member;
};

static inline bool member_before(const struct rank_item *item, const struct bound *b) {
    int order = slice_cmp(rank_item_member(item), *b->member);
    return order < 0 || (order == 0 && b->after);
}

static bool item_before(const struct rank_item *item, const struct bound *b) {
    uint64_t order = rank_score_order(rank_item_score(item));
    if (order != b->order && !b->by_member) return order < b->order;
    return b->member ? member_before(item, b) : b->after;
}

/* How many of `n` ascending numbers are below `value`. With a mask, because gcc turns `?:` into a branch
 * here, which is mispredicted half of the time. */
static inline size_t numbers_below(const uint64_t *numbers, size_t n, uint64_t value) {
    const uint64_t *at = numbers;
    if (n == 0) return 0;
    for (; n > 1; n -= n / 2)
        at += n / 2 & -(size_t)(at[n / 2 - 1] < value);
    return (size_t)(at - numbers) + (*at < value);
}

/* The child below which the bound is. */
static size_t inner_search(const struct rank_inner *inner, const struct bound *b) {
    size_t low = 1, high = inner->count;
    if (likely(!b->by_member)) {
        low = 1 + numbers_below(inner->order + 1, inner->count - 1, b->order);
        if (low == inner->count || inner->order[low] != b->order) return low - 1;
        high = low + numbers_below(inner->order + low, inner->count - low, b->order + 1);
    }
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (b->member ? member_before(inner->first[middle], b) : b->after)
            low = middle + 1;
        else
            high = middle;
    }
    return low - 1;
}

/* How many words are below this hint, which may be HINT_MAX + 1. */
static inline size_t hints_below(const struct rank_leaf *leaf, uint64_t hint) {
    return hint > HINT_MAX ? leaf->count : numbers_below(leaf->words, leaf->count, hint << HINT_SHIFT);
}

/* How many items of the leaf are before the bound. */
static size_t leaf_search(const struct rank_leaf *leaf, const struct bound *b) {
    size_t low = 0, high = leaf->count;
    if (likely(!b->by_member)) {
        uint64_t hint = leaf_hint(leaf, b->order);
        low = hints_below(leaf, hint);
        if (low == leaf->count || leaf->words[low] >> HINT_SHIFT != hint) return low;
        high = hints_below(leaf, hint + 1);
    }
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (item_before(leaf_item(leaf, middle), b))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static size_t count_before(const struct rank_tree *t, const struct bound *b) {
    if (t->levels == 0) return 0;
    const void *node = t->root;
    size_t before = 0;
    for (unsigned height = t->levels - 1; height > 0; height--) {
        const struct rank_inner *inner = node;
        size_t at = inner_search(inner, b);
        for (size_t i = 0; i < at; i++)
            before += inner->below[i];
        node = inner->child[at];
        fetch_node(node);
    }
    return before + leaf_search(node, b);
}

size_t rank_tree_count_below(const struct rank_tree *t, double score, bool including) {
    return count_before(t, &(struct bound){rank_score_order(score), NULL, including, false});
}

size_t rank_tree_count_before(const struct rank_tree *t, struct slice member, bool including) {
    return count_before(t, &(struct bound){0, &member, including, true});
}

void rank_cursor_descend(struct rank_cursor *c, unsigned depth, uint64_t order, const struct slice *behind) {
    struct bound b = {order, behind, behind != NULL, false};
    for (; depth + 1 < c->tree->levels; depth++) {
        const struct rank_inner *inner = c->path[depth].node;
        c->path[depth].at = (unsigned)inner_search(inner, &b);
        c->path[depth + 1].node = inner->child[c->path[depth].at];
        fetch_node(c->path[depth + 1].node);
    }
    c->path[depth].at = (unsigned)leaf_search(c->path[depth].node, &b);
}

void rank_tree_prefetch(const struct rank_tree *t, double score) {
    if (t->levels < 2) return;
    struct bound b = {rank_score_order(score), NULL, true, false};
    const void *node = t->root;
    for (unsigned height = t->levels - 1; height > 0; height--) {
        const struct rank_inner *inner = node;
        node = inner->child[inner_search(inner, &b)];
    }
    fetch_node(node);
}

size_t rank_descents_step(struct rank_descent *descents, size_t count) {
    size_t left = 0;
    for (size_t i = 0; i < count; i++) {
        struct rank_descent d = descents[i];
        if (d.height == 0) continue;
        const struct rank_inner *inner = d.node;
        d.child = (unsigned)numbers_below(inner->order + 1, inner->count - 1, d.order + 1);
        prefetch(&inner->child[d.child]);
        prefetch(&inner->below[d.child]);
        descents[left++] = d;
    }
    for (struct rank_descent *d = descents; d < descents + left; d++) {
        d->node = ((const struct rank_inner *)d->node)->child[d->child];
        d->height--;
        fetch_node(d->node);
    }
    return left;
}

/* The way to an item: path[0] is the root, the last of `levels` is the leaf. Pointers in the leaf are
 * compared, none is followed. */
static void find_item(const struct rank_tree *t, const struct rank_item *item, struct rank_step *path) {
    struct slice member = rank_item_member(item);
    struct bound b = {rank_score_order(rank_item_score(item)), &member, true, false};
    const void *node = t->root;
    unsigned depth = 0;
    for (; depth + 1 < t->levels; depth++) {
        const struct rank_inner *inner = node;
        path[depth] = (struct rank_step){inner, (unsigned)inner_search(inner, &b)};
        node = inner->child[path[depth].at];
        fetch_node(node);
    }
    must(node != NULL);
    const struct rank_leaf *leaf = node;
    size_t at = hints_below(leaf, leaf_hint(leaf, b.order));
    while (at < leaf->count && leaf_item(leaf, at) != item)
        at++;
    must(at < leaf->count);
    path[depth] = (struct rank_step){leaf, (unsigned)at};
}

size_t rank_tree_rank(const struct rank_tree *t, const struct rank_item *item) {
    struct rank_step path[RANK_LEVELS_MAX];
    find_item(t, item, path);
    size_t rank = path[t->levels - 1].at;
    for (unsigned depth = 0; depth + 1 < t->levels; depth++) {
        const struct rank_inner *inner = path[depth].node;
        for (size_t i = 0; i < path[depth].at; i++)
            rank += inner->below[i];
    }
    return rank;
}

/* --- insertion --- */

/* How many a full node keeps when it is split for something that comes in before its `at`-th. */
static size_t cut_of(size_t n, size_t at, bool left_edge, bool right_edge) {
    if (right_edge && at >= n - 1) return n - 1;
    if (left_edge && at == 0) return 1;
    return n / 2;
}

/* Splits child `at`, of that height, in two; `cut` stay. */
static void split_child(struct rank_tree *t, struct rank_inner *parent, size_t at, unsigned height,
                        size_t cut) {
    void *left = parent->child[at], *right;
    if (height == 0) {
        /* After an uneven cut, one part is full and the other is about to be filled. */
        uint8_t room = cut == LEAF_ITEMS / 2 ? room_for(cut + 1) : LEAF_ITEMS;
        leaf_split(left, right = leaf_create(t, room), cut);
        left = leaf_resize(t, left, room);
    } else {
        struct rank_inner *more = inner_create(t);
        inner_balance(left, more, cut);
        right = more;
    }
    inner_open(parent, at + 1);
    set_child(parent, at, left, height);
    set_child(parent, at + 1, right, height);
}

static void grow_root(struct rank_tree *t) {
    must(t->levels < RANK_LEVELS_MAX);
    struct rank_inner *root = inner_create(t);
    root->count = 1;
    set_child(root, 0, t->root, t->levels - 1);
    t->root = root;
    t->levels++;
}

static size_t child_for(const struct rank_inner *inner, const struct bound *b) {
    return b ? inner_search(inner, b) : inner->count - 1;
}

/* Where in a full child the item will go. */
static size_t place_in(const void *node, unsigned height, const struct bound *b) {
    if (height) return child_for(node, b);
    return b ? leaf_search(node, b) : LEAF_ITEMS;
}

/* `b` NULL: behind all. */
static void insert(struct rank_tree *t, struct rank_item *item, const struct bound *b) {
    if (t->levels == 0) {
        t->root = leaf_create(t, LEAF_ITEMS);
        t->levels = 1;
    } else if (node_full(t->root, t->levels - 1)) {
        grow_root(t);
    }
    void **node = &t->root;
    bool left_edge = true, right_edge = true;
    for (unsigned height = t->levels - 1; height > 0; height--) {
        struct rank_inner *inner = *node;
        size_t at = child_for(inner, b);
        fetch_node(inner->child[at]);
        if (unlikely(node_full(inner->child[at], height - 1))) {
            bool left = left_edge && at == 0, right = right_edge && at == inner->count - 1;
            size_t place = place_in(inner->child[at], height - 1, b);
            size_t n = node_count(inner->child[at], height - 1);
            split_child(t, inner, at, height - 1, cut_of(n, place, left, right));
            at = child_for(inner, b);
        }
        left_edge = left_edge && at == 0;
        right_edge = right_edge && at == inner->count - 1;
        inner->below[at]++;
        if (unlikely(left_edge) && b && !item_before(inner->first[0], b)) set_first(inner, 0, item);
        node = &inner->child[at];
    }
    struct rank_leaf *leaf = leaf_reserve(t, node, node_count(*node, 0) + 1);
    size_t at = b ? leaf_search(leaf, b) : leaf->count;
    leaf_open(leaf, at);
    leaf->words[at] = leaf_word(leaf, rank_score_order(rank_item_score(item)), item, t->parity);
    t->count++;
    /* by now it shows what scores the leaf is going to hold */
    if (leaf->count == 8 || leaf->count == 24) leaf_rescale(leaf);
}

void rank_tree_insert(struct rank_tree *t, struct rank_item *item) {
    struct slice member = rank_item_member(item);
    insert(t, item, &(struct bound){rank_score_order(rank_item_score(item)), &member, true, false});
}

void rank_tree_append(struct rank_tree *t, struct rank_item *item) {
    insert(t, item, NULL);
}

/* --- removal --- */

/* The subtree that path[0 … depth] leads to begins with another item now. */
static void first_changed(struct rank_step *path, unsigned depth, const struct rank_item *item) {
    for (unsigned k = depth + 1; k-- > 0;) {
        set_first((struct rank_inner *)path[k].node, path[k].at, item);
        if (path[k].at > 0) return;
    }
}

/* Joins or evens out child `at` and a neighbour. */
static void mend_child(struct rank_tree *t, struct rank_inner *parent, size_t at, unsigned height) {
    size_t l = at ? at - 1 : 0, r = l + 1;
    void *left = parent->child[l], *right = parent->child[r];
    size_t sum = node_count(left, height) + node_count(right, height);
    bool join = sum <= (height ? INNER_JOIN : LEAF_JOIN);
    if (height == 0) {
        size_t left_count = join ? sum : sum / 2;
        left = leaf_reserve(t, &parent->child[l], left_count);
        right = leaf_reserve(t, &parent->child[r], sum - left_count);
        leaf_balance(left, right, left_count);
    } else {
        inner_balance(left, right, join ? sum : sum / 2);
    }
    set_child(parent, l, left, height);
    if (!join) {
        set_child(parent, r, right, height);
        return;
    }
    inner_close(parent, r);
    if (height == 0)
        leaf_free(t, right);
    else
        inner_free(t, right);
}

/* Drops the empty child that path[depth] names. */
static void drop_child(struct rank_tree *t, struct rank_step *path, unsigned depth, unsigned height) {
    struct rank_inner *parent = (struct rank_inner *)path[depth].node;
    size_t at = path[depth].at;
    if (height == 0)
        leaf_free(t, parent->child[at]);
    else
        inner_free(t, parent->child[at]);
    inner_close(parent, at);
    if (at == 0 && parent->count && depth > 0) first_changed(path, depth - 1, parent->first[0]);
}

static void lower_root(struct rank_tree *t) {
    while (t->levels > 1 && ((struct rank_inner *)t->root)->count <= 1) {
        struct rank_inner *root = t->root;
        bool empty = root->count == 0;
        t->root = empty ? NULL : root->child[0];
        t->levels = empty ? 0 : t->levels - 1;
        inner_free(t, root);
    }
    if (t->levels == 1 && ((struct rank_leaf *)t->root)->count == 0) {
        leaf_free(t, t->root);
        t->root = NULL;
        t->levels = 0;
    }
}

static void mend(struct rank_tree *t, struct rank_step *path) {
    for (unsigned depth = t->levels - 1, height = 0; depth > 0; depth--, height++) {
        struct rank_inner *parent = (struct rank_inner *)path[depth - 1].node;
        size_t n = node_count(path[depth].node, height);
        if (n >= (height ? INNER_MIN : LEAF_MIN)) break;
        if (n == 0)
            drop_child(t, path, depth - 1, height);
        else if (parent->count > 1)
            mend_child(t, parent, path[depth - 1].at, height);
    }
    lower_root(t);
}

static struct rank_item *remove_path(struct rank_tree *t, struct rank_step *path) {
    unsigned bottom = t->levels - 1;
    struct rank_leaf *leaf = (struct rank_leaf *)path[bottom].node;
    size_t at = path[bottom].at;
    struct rank_item *item = leaf_item(leaf, at);
    item_changes(t, leaf, at);
    leaf_close(leaf, at);
    t->count--;
    for (unsigned depth = 0; depth < bottom; depth++)
        ((struct rank_inner *)path[depth].node)->below[path[depth].at]--;
    if (at == 0 && leaf->count && bottom > 0) first_changed(path, bottom - 1, leaf_item(leaf, 0));
    if (unlikely(leaf->count < LEAF_MIN)) mend(t, path);
    return item;
}

void rank_tree_remove(struct rank_tree *t, struct rank_item *item) {
    struct rank_step path[RANK_LEVELS_MAX];
    find_item(t, item, path);
    remove_path(t, path);
}

struct rank_item *rank_tree_remove_at(struct rank_tree *t, size_t rank) {
    struct rank_cursor c;
    must(rank_cursor_seek(&c, t, rank, 0) != NULL);
    return remove_path(t, c.path);
}

/* --- moving leaves --- */

static void append_leaf(struct rank_tree *t, struct rank_leaf *leaf) {
    t->count += leaf->count;
    if (t->levels == 0) {
        t->root = leaf;
        t->levels = 1;
        return;
    }
    if (t->levels == 1 || node_full(t->root, t->levels - 1)) grow_root(t);
    struct rank_inner *inner = t->root;
    for (unsigned height = t->levels - 2; height > 0; height--) {
        if (node_full(inner->child[inner->count - 1], height))
            split_child(t, inner, inner->count - 1, height, INNER_CHILDREN - 1);
        inner->below[inner->count - 1] += leaf->count;
        inner = inner->child[inner->count - 1];
    }
    set_child(inner, inner->count++, leaf, 0);
}

/* The leaf is exchanged for an empty one of the same size, which `to` counts and `mend` drops. */
static void move_leaf(struct rank_tree *t, struct rank_step *path, struct rank_tree *to) {
    struct rank_leaf *leaf = (struct rank_leaf *)path[t->levels - 1].node;
    void **link = &t->root;
    for (unsigned depth = 0; depth + 1 < t->levels; depth++) {
        struct rank_inner *inner = *link;
        inner->below[path[depth].at] -= leaf->count;
        link = &inner->child[path[depth].at];
    }
    t->count -= leaf->count;
    path[t->levels - 1].node = *link = leaf_create(to, leaf->room);
    mend(t, path);
    append_leaf(to, leaf);
}

void rank_tree_move_leaves(struct rank_tree *t, size_t first, size_t end, struct rank_tree *to) {
    *to = (struct rank_tree){.parity = t->parity};
    for (struct rank_cursor c; first + to->count < end && rank_cursor_seek(&c, t, first, 0);) {
        struct rank_step step = c.path[t->levels - 1];
        size_t count = node_count(step.node, 0) - step.at;
        if (step.at == 0 && first + to->count + count <= end)
            move_leaf(t, c.path, to);
        else
            first += count;
    }
}

/* --- rescoring --- */

/* True if an item of the leaf may get this score and stay at its place. At the ends of a leaf its neighbours
 * are not at hand. */
static bool stays(const struct rank_leaf *leaf, size_t at, double score) {
    if (at == 0 || at + 1 >= leaf->count) return false;
    uint64_t order = rank_score_order(score), hint = leaf_hint(leaf, order);
    uint64_t before = leaf->words[at - 1] >> HINT_SHIFT, behind = leaf->words[at + 1] >> HINT_SHIFT;
    if (hint < before || hint > behind) return false;
    struct slice member = rank_item_member(leaf_item(leaf, at));
    struct bound b = {order, &member, false, false};
    return (hint > before || item_before(leaf_item(leaf, at - 1), &b)) &&
           (hint < behind || !item_before(leaf_item(leaf, at + 1), &b));
}

void rank_tree_rescore(struct rank_tree *t, struct rank_item *item, double score) {
    struct rank_step path[RANK_LEVELS_MAX];
    find_item(t, item, path);
    struct rank_leaf *leaf = (struct rank_leaf *)path[t->levels - 1].node;
    size_t at = path[t->levels - 1].at;
    if (stays(leaf, at, score)) {
        item_changes(t, leaf, at);
        rank_item_set_score(item, score);
        leaf->words[at] = leaf_word(leaf, rank_score_order(score), item, t->parity);
        return;
    }
    remove_path(t, path);
    rank_item_set_score(item, score);
    rank_tree_insert(t, item);
}

/* --- compaction --- */

/* Moves the nodes on the way to that rank. Returns the leaf, and the rank of its first item. */
static struct rank_leaf *compact_path(struct rank_tree *t, size_t rank, struct rank_step *path,
                                      size_t *first) {
    void **node = &t->root;
    *first = 0;
    for (unsigned depth = 0; depth + 1 < t->levels; depth++) {
        struct rank_inner *inner = *node = slab_move(*node, sizeof(*inner));
        unsigned at = 0;
        while (rank - *first >= inner->below[at])
            *first += inner->below[at++];
        path[depth] = (struct rank_step){inner, at};
        node = &inner->child[at];
    }
    return *node = slab_move(*node, LEAF_BYTES(((struct rank_leaf *)*node)->room));
}

bool rank_tree_compact(struct rank_tree *t, size_t *rank, size_t *budget,
                       struct rank_item *(*move)(void *arg, struct rank_item *item), void *arg) {
    while (*rank < t->count && *budget > 0) {
        struct rank_step path[RANK_LEVELS_MAX];
        size_t first;
        struct rank_leaf *leaf = compact_path(t, *rank, path, &first);
        for (size_t i = 0; i < leaf->count; i++)
            prefetch(leaf_item(leaf, i));
        for (size_t i = 0; i < leaf->count; i++)
            leaf->words[i] = (leaf->words[i] & ~WORD_ITEM_MASK) | (uintptr_t)move(arg, leaf_item(leaf, i));
        if (t->levels > 1) first_changed(path, t->levels - 2, leaf_item(leaf, 0));
        *rank = first + leaf->count;
        budget_spend(budget, leaf->count);
    }
    return *rank >= t->count;
}

/* --- the end --- */

static void end_leaf(void *tree, void *leaf) {
    leaf_free(tree, leaf);
}

static void end_inner(void *tree, void *inner) {
    inner_free(tree, inner);
}

bool rank_tree_deinit_step(struct rank_tree *t, size_t *budget) {
    static const struct tree_end end = {offsetof(struct rank_inner, child), end_leaf, end_inner};
    _Static_assert(offsetof(struct rank_inner, count) == 0 && RANK_LEVELS_MAX <= TREE_LEVELS_MAX,
                   "for tree_end.h");
    if (!tree_end_step(&end, t, t->root, t->levels, budget)) return false;
    rank_tree_init(t);
    return true;
}

void rank_tree_deinit(struct rank_tree *t) {
    size_t plenty = SIZE_MAX;
    bool gone = rank_tree_deinit_step(t, &plenty);
    must(gone);
}
