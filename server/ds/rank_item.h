/* One member of a large sorted set with its score, in one allocation:
 *
 *      ┌─────────────────────────┬────────────────┬─ if len is 127 ──────────┬────────┐
 *      │ len (7 bits), short (1) │ score (1 to 8) │ the real length (2 or 8) │ member │
 *      └─────────────────────────┴────────────────┴──────────────────────────┴────────┘
 *
 * The low bytes of most scores are zero: one for a time in milliseconds, four for a whole number below two
 * million. A short item leaves out those bytes by which it would exceed a multiple of 8, and so fits the size
 * class below: a member of sixteen bytes takes 24 instead of 32. A score that needs them needs a new item.
 *
 * Order: by score, then by the bytes of the member. */
#ifndef TORC_DS_RANK_ITEM_H
#define TORC_DS_RANK_ITEM_H

#include "common/base/slice.h"
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct rank_item {
    uint8_t head;
    char rest[];
};

#define RANK_ITEM_SHORT     1   /* in `head` */
#define RANK_ITEM_LENGTH_16 254 /* values of `head` for a long member, whose score is whole either way */
#define RANK_ITEM_LENGTH_64 255

/* How many low bytes of the score are left out. */
static inline unsigned rank_item_omitted(const struct rank_item *item) {
    return (item->head + 1u) / 2 % 8 & -(item->head & (unsigned)RANK_ITEM_SHORT);
}

/* Never NaN. The shift drops the bytes of the member that were read with a short score. */
static inline double rank_item_score(const struct rank_item *item) {
    uint64_t bits;
    double score;
    memcpy(&bits, item->rest, sizeof(bits));
    bits <<= 8 * rank_item_omitted(item);
    memcpy(&score, &bits, sizeof(score));
    return score;
}

static inline struct slice rank_item_member(const struct rank_item *item) {
    const char *at = item->rest + sizeof(double);
    if (__builtin_expect(item->head < RANK_ITEM_LENGTH_16, 1))
        return (struct slice){at - rank_item_omitted(item), item->head / 2u};
    if (item->head == RANK_ITEM_LENGTH_16) {
        uint16_t len;
        memcpy(&len, at, sizeof(len));
        return (struct slice){at + sizeof(len), len};
    }
    size_t len;
    memcpy(&len, at, sizeof(len));
    return (struct slice){at + sizeof(len), len};
}

/* Whether the item has room for this score. */
static inline bool rank_item_can_hold(const struct rank_item *item, double score) {
    uint64_t bits;
    memcpy(&bits, &score, sizeof(bits));
    return (bits & (((uint64_t)1 << 8 * rank_item_omitted(item)) - 1)) == 0;
}
/* The item must have room for it. In a tree, only rank_tree_rescore calls this. */
void rank_item_set_score(struct rank_item *item, double score);

/* The member's bytes are copied. The first makes the smallest item, the second one that can hold any score.
 */
struct rank_item *rank_item_create(struct slice member, double score);
struct rank_item *rank_item_create_wide(struct slice member, double score);
void rank_item_destroy(struct rank_item **item);
/* What it takes of memory, and its exact size. */
size_t rank_item_memory(const struct rank_item *item);
size_t rank_item_size(const struct rank_item *item);

/* A number that orders as scores do: -0 and 0 are one. */
static inline uint64_t rank_score_order(double score) {
    uint64_t bits;
    score += 0.0; /* -0 becomes 0 */
    memcpy(&bits, &score, sizeof(bits));
    return bits ^ ((uint64_t)((int64_t)bits >> 63) | (uint64_t)1 << 63);
}

static inline int rank_item_cmp(const struct rank_item *a, const struct rank_item *b) {
    uint64_t left = rank_score_order(rank_item_score(a)), right = rank_score_order(rank_item_score(b));
    if (left != right) return left < right ? -1 : 1;
    return slice_cmp(rank_item_member(a), rank_item_member(b));
}

#endif
