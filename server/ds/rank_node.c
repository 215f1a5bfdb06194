/* Single nodes and pairs of neighbours: moving what they hold, and the scale of a leaf's hints.
 *
 * The scale puts the scores of a leaf into the middle half of the 65,536 hints:
 *
 *      0        16,384                 up to 49,152        65,535
 *      │ lower  │ first ……………………………… last │ higher than all  │
 *
 * so that items which come later at its ends are told apart as well. */
#include "server/ds/rank_node.h"
#include "common/base/panic.h"
#include "common/base/prefetch.h"
#include "common/base/slab.h"

#define HINT_FIRST 16384u
#define SPAN_BITS  15   /* the distance from the first to the last score, in steps, stays below 2^SPAN_BITS */
#define SPAN_MIN   4096 /* steps that still tell the items of half a leaf apart */

/* --- items --- */

static struct rank_item *item_create(uint8_t head, struct slice member, double score) {
    size_t len_bytes = head < RANK_ITEM_LENGTH_16 ? 0 : head == RANK_ITEM_LENGTH_16 ? 2 : sizeof(member.len);
    size_t omitted = rank_item_omitted(&(struct rank_item){head}), score_bytes = sizeof(score) - omitted;
    struct rank_item *item = slab_alloc(sizeof(*item) + score_bytes + len_bytes + member.len);
    uint64_t bits;
    memcpy(&bits, &score, sizeof(bits));
    bits >>= 8 * omitted;
    item->head = head;
    memcpy(item->rest, &bits, sizeof(bits)); /* the member overwrites what is too much */
    if (unlikely(len_bytes)) memcpy(item->rest + score_bytes, &member.len, len_bytes); /* little-endian */
    if (member.len) memcpy(item->rest + score_bytes + len_bytes, member.ptr, member.len);
    return item;
}

static uint8_t wide_head(size_t len) {
    if (likely(len < RANK_ITEM_LENGTH_16 / 2)) return (uint8_t)(2 * len);
    return len <= UINT16_MAX ? RANK_ITEM_LENGTH_16 : RANK_ITEM_LENGTH_64;
}

struct rank_item *rank_item_create_wide(struct slice member, double score) {
    return item_create(wide_head(member.len), member, score);
}

/* A score is read as 8 bytes, which must lie within the item: so the member has at least as many. */
struct rank_item *rank_item_create(struct slice member, double score) {
    uint8_t head = wide_head(member.len);
    bool is_short = member.len >= sizeof(score) && head < RANK_ITEM_LENGTH_16 &&
                    rank_item_can_hold(&(struct rank_item){head | RANK_ITEM_SHORT}, score);
    return item_create(head | is_short, member, score);
}

void rank_item_set_score(struct rank_item *item, double score) {
    must(rank_item_can_hold(item, score));
    unsigned omitted_bits = 8 * rank_item_omitted(item);
    uint64_t word, bits;
    memcpy(&word, item->rest, sizeof(word));
    memcpy(&bits, &score, sizeof(bits));
    word = (word & ~(UINT64_MAX >> omitted_bits)) | bits >> omitted_bits;
    memcpy(item->rest, &word, sizeof(word));
}

void rank_item_destroy(struct rank_item **item) {
    slab_free(*item, rank_item_size(*item));
    *item = NULL;
}

size_t rank_item_size(const struct rank_item *item) {
    struct slice member = rank_item_member(item);
    return (size_t)(member.ptr - (const char *)item) + member.len;
}

size_t rank_item_memory(const struct rank_item *item) {
    return slab_good_size(rank_item_size(item));
}

/* --- leaves --- */

void leaf_rescale(struct rank_leaf *leaf) {
    size_t n = leaf->count;
    if (n == 0) return;
    for (size_t i = 0; i < n; i++)
        prefetch(leaf_item(leaf, i));
    uint64_t low = rank_score_order(rank_item_score(leaf_item(leaf, 0)));
    uint64_t span = rank_score_order(rank_item_score(leaf_item(leaf, n - 1))) - low;
    if (span) {
        int bits = 64 - __builtin_clzl(span);
        leaf->shift = (uint8_t)(bits > SPAN_BITS ? bits - SPAN_BITS : 0);
    }
    uint64_t room = (uint64_t)HINT_FIRST << leaf->shift;
    leaf->base = low > room ? low - room : 0;
    for (size_t i = 0; i < n; i++) {
        const struct rank_item *item = leaf_item(leaf, i);
        leaf->words[i] = leaf_word(leaf, rank_score_order(rank_item_score(item)), item, leaf_mark(leaf, i));
    }
}

static void words_move(uint64_t *to, const uint64_t *from, size_t n) {
    memmove(to, from, n * sizeof(*to));
}

/* A new scale means to read all items, each a cache miss: not while the old one will do. */
static void rescale_if_coarse(struct rank_leaf *leaf) {
    if (leaf->count == 0) return;
    uint64_t first = leaf->words[0] >> HINT_SHIFT, last = leaf->words[leaf->count - 1] >> HINT_SHIFT;
    if (last - first < SPAN_MIN || first == 0 || last == HINT_MAX) leaf_rescale(leaf);
}

void leaf_split(struct rank_leaf *leaf, struct rank_leaf *more, size_t cut) {
    must(more->count == 0 && cut <= leaf->count && leaf->count - cut <= more->room);
    more->base = leaf->base;
    more->shift = leaf->shift;
    more->count = (uint16_t)(leaf->count - cut);
    leaf->count = (uint16_t)cut;
    words_move(more->words, leaf->words + cut, more->count);
    rescale_if_coarse(leaf);
    rescale_if_coarse(more);
}

void leaf_balance(struct rank_leaf *left, struct rank_leaf *right, size_t left_count) {
    must(left_count <= left->room && left_count <= (size_t)left->count + right->count);
    if (left_count > left->count) {
        size_t n = left_count - left->count;
        words_move(left->words + left->count, right->words, n);
        words_move(right->words, right->words + n, right->count - n);
        right->count = (uint16_t)(right->count - n);
    } else {
        size_t n = left->count - left_count;
        must(right->count + n <= right->room);
        words_move(right->words + n, right->words, right->count);
        words_move(right->words, left->words + left_count, n);
        right->count = (uint16_t)(right->count + n);
    }
    left->count = (uint16_t)left_count;
    leaf_rescale(left);
    leaf_rescale(right);
}

void leaf_open(struct rank_leaf *leaf, size_t at) {
    words_move(leaf->words + at + 1, leaf->words + at, leaf->count - at);
    leaf->count++;
}

void leaf_close(struct rank_leaf *leaf, size_t at) {
    leaf->count--;
    words_move(leaf->words + at, leaf->words + at + 1, leaf->count - at);
}

/* --- inner nodes --- */

static void children_move(struct rank_inner *to, size_t to_at, const struct rank_inner *from, size_t from_at,
                          size_t n) {
    memmove(to->order + to_at, from->order + from_at, n * sizeof(*to->order));
    memmove(to->first + to_at, from->first + from_at, n * sizeof(*to->first));
    memmove(to->child + to_at, from->child + from_at, n * sizeof(*to->child));
    memmove(to->below + to_at, from->below + from_at, n * sizeof(*to->below));
}

void inner_balance(struct rank_inner *left, struct rank_inner *right, size_t left_count) {
    must(left_count <= INNER_CHILDREN && left_count <= left->count + right->count);
    if (left_count > left->count) {
        size_t n = left_count - left->count;
        children_move(left, left->count, right, 0, n);
        right->count -= n;
        children_move(right, 0, right, n, right->count);
    } else {
        size_t n = left->count - left_count;
        must(right->count + n <= INNER_CHILDREN);
        children_move(right, n, right, 0, right->count);
        children_move(right, 0, left, left_count, n);
        right->count += n;
    }
    left->count = left_count;
}

void inner_open(struct rank_inner *inner, size_t at) {
    children_move(inner, at + 1, inner, at, inner->count - at);
    inner->count++;
}

void inner_close(struct rank_inner *inner, size_t at) {
    inner->count--;
    children_move(inner, at, inner, at + 1, inner->count - at);
}
