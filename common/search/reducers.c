/* A reducer keeps one of three things, which it exports as these items:
 *
 *     moments      COUNT, SUM, AVG, STDDEV, MIN, MAX    one array of five numbers
 *     values       COUNT_DISTINCT, TOLIST, QUANTILE     each value
 *     candidates   FIRST_VALUE, COLLECT, RANDOM_SAMPLE  for each of the best an array: by, position, value
 *
 * STDDEV keeps the squared deviations from the mean, but exports Σx², as older proxies expect. A second array
 * has what that loses. Its count is 0, so they ignore it.
 *
 * A sample consists of the values that drew the smallest random numbers, so samples merge without bias. */
#include "common/search/reducers.h"
#include "common/base/hash.h"
#include <math.h>

enum { MOMENT_ITEMS = 5 };
enum { CANDIDATE_BY, CANDIDATE_POSITION, CANDIDATE_VALUE, CANDIDATE_ITEMS };

bool search_reducer_find(struct slice name, enum search_reducer_kind *kind) {
    static const struct {
        const char *name;
        enum search_reducer_kind kind;
    } names[] = {
        {"COUNT", SEARCH_REDUCE_COUNT},
        {"SUM", SEARCH_REDUCE_SUM},
        {"AVG", SEARCH_REDUCE_AVG},
        {"STDDEV", SEARCH_REDUCE_STDDEV},
        {"MIN", SEARCH_REDUCE_MIN},
        {"MAX", SEARCH_REDUCE_MAX},
        {"COUNT_DISTINCT", SEARCH_REDUCE_COUNT_DISTINCT},
        {"COUNT_DISTINCTISH", SEARCH_REDUCE_COUNT_DISTINCT},
        {"TOLIST", SEARCH_REDUCE_TOLIST},
        {"QUANTILE", SEARCH_REDUCE_QUANTILE},
        {"FIRST_VALUE", SEARCH_REDUCE_FIRST_VALUE},
        {"COLLECT", SEARCH_REDUCE_COLLECT},
        {"RANDOM_SAMPLE", SEARCH_REDUCE_RANDOM_SAMPLE},
    };
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
        if (!slice_is(name, names[i].name)) continue;
        *kind = names[i].kind;
        return true;
    }
    return false;
}

static bool keeps_moments(const struct search_reducer *reducer) {
    return reducer->kind <= SEARCH_REDUCE_MAX;
}

static bool keeps_candidates(const struct search_reducer *reducer) {
    return reducer->kind >= SEARCH_REDUCE_FIRST_VALUE;
}

/* --- moments --- */

/* The rounded sum and its exact error (Knuth's TwoSum). */
static struct search_sum exact_sum(double a, double b) {
    double high = a + b, part = high - a;
    return (struct search_sum){high, isfinite(high) ? (a - (high - part)) + (b - part) : 0};
}

static struct search_sum add(struct search_sum a, struct search_sum b) {
    struct search_sum sum = exact_sum(a.high, b.high);
    return exact_sum(sum.high, sum.low + a.low + b.low);
}

static struct search_sum multiply(struct search_sum a, struct search_sum b) {
    double high = a.high * b.high;
    return (struct search_sum){
        high, isfinite(high) ? fma(a.high, b.high, -high) + a.high * b.low + a.low * b.high : 0};
}

static struct search_sum subtract(struct search_sum a, struct search_sum b) {
    return add(a, (struct search_sum){-b.high, -b.low});
}

static struct search_sum scale(struct search_sum a, double factor) {
    return multiply(a, (struct search_sum){factor, 0});
}

/* a² / divisor */
static struct search_sum square_over(struct search_sum a, double divisor) {
    struct search_sum quotient = {a.high / divisor, 0};
    quotient.low = subtract(a, scale(quotient, divisor)).high / divisor;
    return multiply(a, quotient);
}

/* The squared deviations, given Σx². */
static struct search_sum centred(const struct search_moments *m, struct search_sum raw) {
    struct search_sum squares = subtract(raw, square_over(m->sum, m->count));
    bool is_rounding_error = squares.high < raw.high * m->count * 0x1p-104;
    return is_rounding_error ? (struct search_sum){0} : squares;
}

static bool is_less(struct search_sum a, struct search_sum b) {
    return a.high < b.high || (a.high == b.high && a.low < b.low);
}

static struct search_value value_of(struct search_sum sum) {
    if (!search_number_is_coarse(sum.high) || !(fabs(sum.low) <= INT16_MAX))
        return search_value_number(sum.high);
    return search_value_integer((__int128)sum.high + lround(sum.low));
}

static void add_moments(const struct search_reducer *reducer, struct search_moments *to,
                        const struct search_moments *more) {
    if (more->count == 0) return;
    if (to->count == 0) {
        *to = *more;
        return;
    }
    if (reducer->kind == SEARCH_REDUCE_STDDEV) { /* Chan's formula */
        struct search_sum gap = subtract(scale(to->sum, more->count), scale(more->sum, to->count));
        to->squares = add(add(to->squares, more->squares),
                          square_over(gap, to->count * more->count * (to->count + more->count)));
    }
    to->count += more->count;
    if (reducer->kind < SEARCH_REDUCE_MIN)
        to->sum = add(to->sum, more->sum);
    else if (isnan(to->sum.high) ||
             (reducer->kind == SEARCH_REDUCE_MIN ? is_less(more->sum, to->sum) : is_less(to->sum, more->sum)))
        to->sum = more->sum;
}

/* Of a sample. */
static double standard_deviation(const struct search_moments *m) {
    if (m->count < 2 || m->squares.high < 0) return 0;
    return isfinite(m->squares.high) ? sqrt(m->squares.high / (m->count - 1)) : NAN;
}

/* --- values and candidates --- */

static int compare_values(const void *context, const void *a, const void *b) {
    return search_value_order(*(const struct search_value *)a, *(const struct search_value *)b);
}

static int compare_candidates(const void *context, const void *a, const void *b) {
    const struct search_reducer *reducer = context;
    const struct search_value *x = ((const struct search_value *)a)->items,
                              *y = ((const struct search_value *)b)->items;
    int order = search_value_is_absent(x[CANDIDATE_BY]) - search_value_is_absent(y[CANDIDATE_BY]);
    if (order) return order;
    order = search_value_order(x[CANDIDATE_BY], y[CANDIDATE_BY]);
    if (order) return reducer->descending ? -order : order;
    return search_value_order(x[CANDIDATE_POSITION], y[CANDIDATE_POSITION]);
}

static const struct search_heap_order by_value = {compare_values, NULL};

static struct search_value value_at(const union search_reducer_state *state, size_t index) {
    return *(const struct search_value *)state->values.items[index];
}

static void add_distinct(union search_reducer_state *state, struct search_reducer_context *context,
                         struct search_value value) {
    struct search_map *entry =
        search_map_entry(&state->distinct, context->arena, value, search_map_hash(value, context->seed));
    if (entry->data) return;
    entry->data = state;
    search_heap_add(&state->values, context->arena, &entry->key, by_value);
}

/* A candidate takes over the memory of the one that it displaces. */
struct candidate {
    struct search_value value;
    size_t capacity;
    char bytes[];
};

static struct candidate *copy_candidate(struct search_arena *arena, struct search_value value,
                                        struct candidate *displaced) {
    struct candidate *kept = displaced;
    size_t size = search_value_size(value);
    if (!displaced || displaced->capacity < size) {
        if (displaced) size *= 2;
        kept = search_arena_alloc(arena, sizeof(*kept) + size);
        kept->capacity = size;
    }
    char *space = kept->bytes;
    kept->value = search_value_copy_to(&space, value);
    return kept;
}

static void rank_candidate(const struct search_reducer *reducer, union search_reducer_state *state,
                           struct search_reducer_context *context, struct search_value value) {
    size_t most = reducer->offset + reducer->limit;
    if (!most) return;
    struct candidate *worst = state->values.count == most ? state->values.items[0] : NULL;
    if (worst && compare_candidates(reducer, &value, worst) >= 0) return;
    struct candidate *kept = copy_candidate(context->arena, value, worst);
    struct search_heap_order order = {compare_candidates, reducer};
    if (worst)
        search_heap_replace_greatest(&state->values, kept, order);
    else
        search_heap_add(&state->values, context->arena, kept, order);
}

/* With DISTINCT, only the best of the candidates with the same value is ranked, after all have arrived. */
struct search_unique_row {
    struct search_unique_row *next;
    struct candidate *best;
};

static void add_candidate(const struct search_reducer *reducer, union search_reducer_state *state,
                          struct search_reducer_context *context, struct search_value candidate) {
    if (!reducer->distinct) {
        rank_candidate(reducer, state, context, candidate);
        return;
    }
    struct search_value value = candidate.items[CANDIDATE_VALUE];
    struct search_map *entry =
        search_map_entry(&state->distinct, context->arena, value, search_map_hash(value, context->seed));
    struct search_unique_row *row = entry->data;
    if (!row) {
        row = entry->data = search_arena_zalloc(context->arena, sizeof(*row));
        row->next = state->unsettled;
        state->unsettled = row;
    }
    if (!row->best || compare_candidates(reducer, &candidate, row->best) < 0)
        row->best = copy_candidate(context->arena, candidate, row->best);
}

bool search_reducer_settle(const struct search_reducer *reducer, union search_reducer_state *state,
                           struct search_reducer_context *context) {
    if (!reducer->distinct || !state->unsettled) return false;
    rank_candidate(reducer, state, context, state->unsettled->best->value);
    state->unsettled = state->unsettled->next;
    return true;
}

static void add_value(const struct search_reducer *reducer, union search_reducer_state *state,
                      struct search_reducer_context *context, struct search_value value) {
    if (reducer->kind == SEARCH_REDUCE_TOLIST || reducer->kind == SEARCH_REDUCE_COUNT_DISTINCT) {
        XXH128_canonical_t digest;
        if (reducer->kind == SEARCH_REDUCE_COUNT_DISTINCT && context->digests &&
            value.kind == SEARCH_VALUE_STRING && value.len > sizeof(digest)) {
            XXH128_canonicalFromHash(&digest, XXH3_128bits(value.bytes, value.len));
            value = search_value_string((struct slice){(const char *)&digest, sizeof(digest)});
        }
        if (!search_value_is_absent(value)) add_distinct(state, context, value);
        return;
    }
    if (value.kind != SEARCH_VALUE_NUMBER && !search_value_to_exact(value, &value)) return;
    if (reducer->kind == SEARCH_REDUCE_QUANTILE) {
        struct search_value *kept = search_arena_alloc(context->arena, sizeof(*kept));
        *kept = value;
        search_heap_add(&state->values, context->arena, kept, by_value);
        return;
    }
    struct search_moments one = {.count = 1, .sum = {value.number, value.remainder}};
    add_moments(reducer, &state->moments, &one);
}

void search_reducer_add(const struct search_reducer *reducer, union search_reducer_state *state,
                        struct search_reducer_context *context, struct search_value value,
                        struct search_value by, struct search_value position) {
    enum search_reducer_kind kind = reducer->kind;
    if (kind == SEARCH_REDUCE_COUNT) {
        state->moments.count++;
    } else if (keeps_candidates(reducer)) {
        if (kind == SEARCH_REDUCE_RANDOM_SAMPLE) {
            if (value.kind == SEARCH_VALUE_MISSING) return;
            by = search_value_number(rng_unit(&context->rng));
        }
        struct search_value items[CANDIDATE_ITEMS] = {by, position,
                                                      search_value_is_absent(value) ? SEARCH_NULL : value};
        add_candidate(reducer, state, context, search_value_array(items, CANDIDATE_ITEMS));
    } else if (value.kind == SEARCH_VALUE_ARRAY &&
               (kind == SEARCH_REDUCE_TOLIST || kind == SEARCH_REDUCE_QUANTILE ||
                kind == SEARCH_REDUCE_STDDEV)) {
        for (uint32_t i = 0; i < value.len; i++)
            add_value(reducer, state, context, value.items[i]);
    } else {
        add_value(reducer, state, context, value);
    }
}

/* --- from a shard to the proxy --- */

bool search_reducer_export(const struct search_reducer *reducer, const union search_reducer_state *state,
                           size_t index, struct search_arena *scratch, struct search_value *item) {
    bool has_squares = reducer->kind == SEARCH_REDUCE_STDDEV && state->moments.count > 0;
    if (index >= (keeps_moments(reducer) ? 1U + has_squares : state->values.count)) return false;
    if (!keeps_moments(reducer)) {
        *item = value_at(state, index);
        return true;
    }
    struct search_moments m = state->moments;
    if (has_squares) m.squares = add(m.squares, square_over(m.sum, m.count));
    if (index)
        m = (struct search_moments){.squares = subtract(state->moments.squares, centred(&m, m.squares))};
    double numbers[MOMENT_ITEMS] = {m.count, m.sum.high, m.sum.low, m.squares.high, m.squares.low};
    struct search_value *items = search_arena_alloc(scratch, MOMENT_ITEMS * sizeof(*items));
    for (int i = 0; i < MOMENT_ITEMS; i++)
        items[i] = search_value_number(numbers[i]);
    *item = search_value_array(items, MOMENT_ITEMS);
    return true;
}

bool search_reducer_merge(const struct search_reducer *reducer, union search_reducer_state *state,
                          struct search_reducer_context *context, struct search_value item) {
    if (keeps_moments(reducer)) {
        if (item.kind != SEARCH_VALUE_ARRAY || item.len != MOMENT_ITEMS) return false;
        double n[MOMENT_ITEMS];
        for (int i = 0; i < MOMENT_ITEMS; i++)
            if (!search_value_to_number(item.items[i], &n[i])) return false;
        struct search_moments more = {n[0], {n[1], n[2]}, {n[3], n[4]}};
        if (more.count == 0)
            state->moments.squares = add(state->moments.squares, more.squares);
        else if (reducer->kind == SEARCH_REDUCE_STDDEV)
            more.squares = centred(&more, more.squares);
        add_moments(reducer, &state->moments, &more);
    } else if (keeps_candidates(reducer)) {
        if (item.kind != SEARCH_VALUE_ARRAY || item.len != CANDIDATE_ITEMS) return false;
        add_candidate(reducer, state, context, item);
    } else {
        add_value(reducer, state, context, item);
    }
    return true;
}

/* --- results --- */

/* By the nearest-rank method. */
static size_t quantile_index(const struct search_reducer *reducer, const union search_reducer_state *state) {
    size_t rank = (size_t)ceil(reducer->quantile * (double)state->values.count);
    return rank ? rank - 1 : 0;
}

bool search_reducer_prepare(const struct search_reducer *reducer, union search_reducer_state *state) {
    if (reducer->kind == SEARCH_REDUCE_QUANTILE)
        return search_heap_sort_step(&state->values, quantile_index(reducer, state), by_value);
    if (reducer->kind == SEARCH_REDUCE_COLLECT)
        return search_heap_sort_step(&state->values, reducer->offset,
                                     (struct search_heap_order){compare_candidates, reducer});
    return reducer->kind == SEARCH_REDUCE_TOLIST && search_heap_sort_step(&state->values, 0, by_value);
}

struct search_value search_reducer_result(const struct search_reducer *reducer,
                                          const union search_reducer_state *state,
                                          struct search_arena *scratch) {
    const struct search_moments *m = &state->moments;
    switch (reducer->kind) {
    case SEARCH_REDUCE_COUNT: return search_value_number(m->count);
    case SEARCH_REDUCE_SUM: return m->count > 0 ? value_of(m->sum) : search_value_number(NAN);
    case SEARCH_REDUCE_AVG: return search_value_number(m->count > 0 ? m->sum.high / m->count : NAN);
    case SEARCH_REDUCE_STDDEV: return search_value_number(standard_deviation(m));
    case SEARCH_REDUCE_MIN: return m->count > 0 ? value_of(m->sum) : search_value_number(INFINITY);
    case SEARCH_REDUCE_MAX: return m->count > 0 ? value_of(m->sum) : search_value_number(-INFINITY);
    case SEARCH_REDUCE_COUNT_DISTINCT: return search_value_number((double)state->values.count);
    case SEARCH_REDUCE_QUANTILE:
        return state->values.count ? value_at(state, quantile_index(reducer, state))
                                   : search_value_number(NAN);
    case SEARCH_REDUCE_FIRST_VALUE:
        return state->values.count ? value_at(state, 0).items[CANDIDATE_VALUE] : SEARCH_NULL;
    case SEARCH_REDUCE_TOLIST:
    case SEARCH_REDUCE_COLLECT:
    case SEARCH_REDUCE_RANDOM_SAMPLE: break;
    }
    struct search_value *items = search_arena_alloc(scratch, state->values.count * sizeof(*items));
    size_t count = 0;
    for (size_t i = reducer->offset; i < state->values.count; i++)
        items[count++] =
            keeps_candidates(reducer) ? value_at(state, i).items[CANDIDATE_VALUE] : value_at(state, i);
    return search_value_array(items, count);
}
