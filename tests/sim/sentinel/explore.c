/* Depth-first search over a model's states, and random walks (see explore.h). The states on the current
 * path are kept in an array, so a violation can be printed move by move. */
#include "tests/sim/sentinel/explore.h"
#include "common/base/mem.h"
#include "common/base/rng.h"
#include <string.h>

struct seen { /* a set of state hashes with open addressing; 0 marks a free slot */
    uint64_t *slots, cap, count;
};

static bool put(uint64_t *slots, uint64_t cap, uint64_t hash) {
    uint64_t at = hash & (cap - 1);
    while (slots[at] && slots[at] != hash)
        at = (at + 1) & (cap - 1);
    bool fresh = slots[at] == 0;
    slots[at] = hash;
    return fresh;
}

static bool is_new(struct seen *s, uint64_t hash) {
    if (2 * s->count >= s->cap) {
        uint64_t cap = s->cap ? 2 * s->cap : 1 << 16, *slots = mem_zalloc(cap * sizeof(*slots));
        for (uint64_t i = 0; i < s->cap; i++)
            if (s->slots[i]) put(slots, cap, s->slots[i]);
        mem_free(s->slots);
        s->slots = slots;
        s->cap = cap;
    }
    bool fresh = put(s->slots, s->cap, hash ? hash : 1);
    s->count += fresh;
    return fresh;
}

struct explore_result explore(const struct explore_model *model, const void *first, uint64_t states_max,
                              bool verbose) {
    struct explore_result result = {.exhaustive = true};
    struct seen seen = {0};
    char *trail = mem_alloc((EXPLORE_DEPTH + 1) * model->size);
    unsigned next[EXPLORE_DEPTH + 1] = {0}, depth = 0;
    model->copy(trail, first);
    is_new(&seen, model->hash(trail));
    while (result.violation == NULL) {
        char *state = trail + depth * model->size, *after = state + model->size;
        unsigned number = model->next(state, next[depth]);
        if (number == EXPLORE_END) { /* no moves left: backtrack */
            model->drop(state);
            if (depth-- == 0) break;
            continue;
        }
        if (depth + 1 == EXPLORE_DEPTH || seen.count >= states_max) {
            result.exhaustive = false;
            next[depth] = EXPLORE_END;
            continue;
        }
        next[depth] = number + 1;
        model->copy(after, state);
        model->move(after, number);
        result.moves++;
        result.violation = model->violation(after);
        if (result.violation || is_new(&seen, model->hash(after)))
            next[++depth] = 0;
        else
            model->drop(after);
    }
    if (result.violation) {
        for (unsigned i = 0; verbose && i < depth; i++)
            model->print(trail + i * model->size, next[i] - 1);
        for (unsigned i = 0; i <= depth; i++)
            model->drop(trail + i * model->size);
    }
    result.states = seen.count;
    mem_free(trail);
    mem_free(seen.slots);
    return result;
}

#define CHOICES 4096

/* Picks a possible move at random, preferring one that this walk has not made yet. */
static unsigned choose(const struct explore_model *model, const void *state, struct rng *rng, bool *made) {
    unsigned choices[CHOICES], count = 0;
    for (unsigned at = model->next(state, 0); at != EXPLORE_END && count < CHOICES;
         at = model->next(state, at + 1))
        choices[count++] = at;
    if (count == 0) return EXPLORE_END;
    unsigned choice = choices[rng_below(rng, count)];
    for (int again = 0; again < 4 && made[choice % CHOICES]; again++)
        choice = choices[rng_below(rng, count)];
    made[choice % CHOICES] = true;
    return choice;
}

static const char *random_walk(const struct explore_model *model, const void *first, uint64_t seed,
                               unsigned moves, bool verbose) {
    struct rng rng;
    bool made[CHOICES] = {0};
    const char *violation = NULL;
    void *state = mem_alloc(model->size);
    rng_seed(&rng, seed);
    model->copy(state, first);
    for (; moves && violation == NULL; moves--) {
        unsigned choice = choose(model, state, &rng, made);
        if (choice == EXPLORE_END) break;
        if (verbose) model->print(state, choice);
        model->move(state, choice);
        violation = model->violation(state);
    }
    model->drop(state);
    mem_free(state);
    return violation;
}

struct explore_result explore_at_random(const struct explore_model *model, const void *first, uint64_t seed,
                                        uint64_t walks, unsigned moves, bool verbose) {
    struct explore_result result = {0};
    for (; walks && result.violation == NULL; walks--) {
        result.violation = random_walk(model, first, seed + walks, moves, false);
        result.moves += moves;
        if (result.violation && verbose) random_walk(model, first, seed + walks, moves, true);
    }
    return result;
}
