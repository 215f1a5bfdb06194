/* A set of hooks, as a bit for each rank. It grows with the enum. */
#ifndef TORC_EXEC_HOOK_SET_H
#define TORC_EXEC_HOOK_SET_H

#include "server/exec/hook.h"

#define HOOK_SET_WORDS ((HOOK_RANKS + 63) / 64)

struct hook_set {
    uint64_t words[HOOK_SET_WORDS];
};

static inline bool hook_set_has(struct hook_set set, enum hook_rank rank) {
    return set.words[rank / 64] >> rank % 64 & 1;
}

static inline void hook_set_put(struct hook_set *set, enum hook_rank rank, bool member) {
    uint64_t bit = (uint64_t)1 << rank % 64, *word = &set->words[rank / 64];
    *word = member ? *word | bit : *word & ~bit;
}

static inline struct hook_set hook_set_union(struct hook_set a, struct hook_set b) {
    for (unsigned i = 0; i < HOOK_SET_WORDS; i++)
        a.words[i] |= b.words[i];
    return a;
}

static inline struct hook_set hook_set_intersection(struct hook_set a, struct hook_set b) {
    for (unsigned i = 0; i < HOOK_SET_WORDS; i++)
        a.words[i] &= b.words[i];
    return a;
}

static inline struct hook_set hook_set_difference(struct hook_set a, struct hook_set b) {
    for (unsigned i = 0; i < HOOK_SET_WORDS; i++)
        a.words[i] &= ~b.words[i];
    return a;
}

static inline bool hook_set_is_empty(struct hook_set set) {
    uint64_t any = 0;
    for (unsigned i = 0; i < HOOK_SET_WORDS; i++)
        any |= set.words[i];
    return any == 0;
}

/* Takes the lowest rank out of a set that is not empty. */
static inline enum hook_rank hook_set_take(struct hook_set *set) {
    unsigned i = 0;
    while (i + 1 < HOOK_SET_WORDS && set->words[i] == 0)
        i++;
    uint64_t word = set->words[i];
    set->words[i] = word & (word - 1);
    return (enum hook_rank)(i * 64 + (unsigned)__builtin_ctzll(word));
}

#endif
