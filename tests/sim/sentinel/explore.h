/* A small model checker. Starting from an initial state, it tries every possible move in every reachable
 * state. States are identified by their hash, and each is visited once. */
#ifndef TORC_TESTS_EXPLORE_H
#define TORC_TESTS_EXPLORE_H

#include <stddef.h>
#include <stdint.h>

#define EXPLORE_DEPTH 400
#define EXPLORE_END   UINT32_MAX

struct explore_model {
    size_t size;                              /* of a state */
    void (*copy)(void *to, const void *from); /* `to` is uninitialised */
    void (*drop)(void *state);
    uint64_t (*hash)(const void *state);
    /* Returns the first possible move numbered `from` or higher, or EXPLORE_END. */
    unsigned (*next)(const void *state, unsigned from);
    void (*move)(void *state, unsigned number);
    const char *(*violation)(const void *state);       /* describes the violated invariant, or NULL */
    void (*print)(const void *state, unsigned number); /* prints a move, given the state before it */
};

struct explore_result {
    uint64_t states, moves;
    const char *violation; /* the first one found, or NULL */
    bool exhaustive;       /* every reachable state was visited */
};

/* Visits at most `states_max` states. `first` is borrowed. If `verbose`, prints the moves that lead to a
 * violation. */
struct explore_result explore(const struct explore_model *model, const void *first, uint64_t states_max,
                              bool verbose);

/* Like explore, but takes random walks of `moves` moves each. For models too large to search exhaustively. */
struct explore_result explore_at_random(const struct explore_model *model, const void *first, uint64_t seed,
                                        uint64_t walks, unsigned moves, bool verbose);

#endif
