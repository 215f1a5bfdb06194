/* See functions.h. As in RedisJSON, integers stay integers unless they overflow or are divided, aggregates
 * are floats, and a path with a single match is that value and no list. */
#include "server/types/json/functions.h"
#include "common/base/unicode.h"
#include "server/types/json/node.h"
#include <math.h>
#include <stdlib.h>

#define COMPARED_BYTES_PER_WORK 64
#define COUNTED_BYTES_PER_WORK  8
#define UNSORTED_MAX            8  /* elements, and searches */
#define SORTING_WORK            16 /* comparisons per element */
#define NOTHING                 ((struct json_term){0})

enum variant { PLAIN, NEGATED, EVERY, SUM, LEAST, GREATEST, MEAN, DEVIATION };

/* --- work and memory --- */

bool json_terms_spend_on_comparing(const struct json_terms *t, struct json_value a, struct json_value b) {
    size_t a_bytes = json_memory(a.at), b_bytes = json_memory(b.at),
           bytes = a_bytes < b_bytes ? a_bytes : b_bytes;
    return json_terms_spend(t, 1 + (json_is_container(b) ? bytes : bytes / COMPARED_BYTES_PER_WORK));
}

/* A block doubles as it grows. */
static bool may_grow(struct json_terms *t, const struct buf *block, size_t more) {
    if (!json_terms_spend(t, more)) return false;
    if (t->has_room && !t->has_room(t->arg, t->bytes + 2 * (block->len + more))) *t->work_left = -1;
    return *t->work_left >= 0;
}

static const void *keep(struct json_terms *t, const struct buf *block) {
    buf_append(&t->blocks, block, sizeof(*block));
    t->bytes += block->cap;
    return block->ptr;
}

static struct json_term keep_value(struct json_terms *t, const struct buf *block) {
    return json_term_of((struct json_value){keep(t, block)});
}

bool json_terms_collect(struct json_terms *t, struct buf *values, struct json_value v) {
    if (!may_grow(t, values, sizeof(v))) return false;
    buf_append(values, &v, sizeof(v));
    return true;
}

struct json_term json_terms_list(struct json_terms *t, struct buf *values) {
    return (struct json_term){TERM_LIST, values->len / sizeof(struct json_value), .values = keep(t, values)};
}

void json_terms_release(struct json_terms *t, size_t length) {
    while (t->blocks.len > length) {
        t->blocks.len -= sizeof(struct buf);
        struct buf *block = (void *)(t->blocks.ptr + t->blocks.len);
        t->bytes -= block->cap;
        buf_deinit(block);
    }
}

/* --- reading terms --- */

static bool has_kind(struct json_term t, enum json_kind kind) {
    return t.kind == TERM_VALUE && json_kind_of(t.value) == kind;
}

static bool is_number(struct json_term t) {
    return t.kind == TERM_VALUE && json_is_number(t.value);
}

static bool as_whole(struct json_term t, __int128 *out) {
    if (!is_number(t) || *t.value.at > TAG_UINT64) return false;
    *out = json_as_integer(t.value);
    if (*t.value.at == TAG_UINT64) *out = (uint64_t)*out;
    return true;
}

static bool is_sequence(struct json_term t) {
    return t.kind > TERM_VALUE || has_kind(t, JSON_ARRAY);
}

/* The elements of an array, or else the values of the term. */
struct items {
    struct json_term term;
    struct json_iterator elements;
    size_t next;
    struct json_value value;
};

static struct items items_of(struct json_term t) {
    struct items it = {.term = t};
    if (has_kind(t, JSON_ARRAY)) it.elements = json_iterate(t.value);
    return it;
}

static bool next_item(const struct json_call *c, struct items *it) {
    bool is_array = has_kind(it->term, JSON_ARRAY);
    if (is_array ? !json_next(&it->elements) : it->next == it->term.count) return false;
    it->value = is_array ? it->elements.value : json_term_at(it->term, it->next++);
    return json_terms_spend(c->terms, 1);
}

/* -1 if it has none. */
static int64_t length_of(const struct json_call *c, struct json_term t) {
    if (t.kind == TERM_LIST) return (int64_t)t.count;
    if (t.kind == TERM_VALUE && json_is_container(t.value)) return (int64_t)json_count(t.value);
    if (!has_kind(t, JSON_STRING) ||
        !json_terms_spend(c->terms, json_as_string(t.value).len / COUNTED_BYTES_PER_WORK))
        return -1;
    return (int64_t)unicode_length(json_as_string(t.value));
}

static bool round_with(double (*rounding)(double), struct json_term t, int64_t *out) {
    if (has_kind(t, JSON_INTEGER)) {
        *out = json_as_integer(t.value);
        return true;
    }
    double number = is_number(t) ? rounding(json_as_double(t.value)) : NAN;
    if (!(number >= -0x1p63 && number < 0x1p63)) return false;
    *out = (int64_t)number;
    return true;
}

/* --- numbers --- */

static struct json_term make_float(const struct json_call *c, double number) {
    struct buf block = {0};
    if (!isfinite(number)) return NOTHING;
    json_put_double(&block, number);
    return keep_value(c->terms, &block);
}

static struct json_term make_integer(const struct json_call *c, __int128 number) {
    struct buf block = {0};
    if (number < INT64_MIN || number > UINT64_MAX) return make_float(c, (double)number);
    if (number < 0)
        json_put_integer(&block, (int64_t)number);
    else
        json_put_unsigned(&block, (uint64_t)number);
    return keep_value(c->terms, &block);
}

static struct json_term apply_arithmetic(const struct json_call *c) {
    struct json_term a = c->arguments[0], b = c->arguments[1];
    if (!is_number(a) || !is_number(b)) return NOTHING;
    __int128 i = 0, k = 0;
    bool is_whole = as_whole(a, &i) && as_whole(b, &k);
    double x = json_as_double(a.value), y = json_as_double(b.value);
    switch (c->function->name[0]) {
    case '+': return is_whole ? make_integer(c, i + k) : make_float(c, x + y);
    case '-': return is_whole ? make_integer(c, i - k) : make_float(c, x - y);
    case '*':
        return is_whole && !__builtin_mul_overflow(i, k, &i) ? make_integer(c, i) : make_float(c, x * y);
    case '%': return k ? make_integer(c, i % k) : make_float(c, fmod(x, y));
    default: return y == 0 ? NOTHING : make_float(c, x / y);
    }
}

/* A sign, or abs(). */
static struct json_term apply_sign(const struct json_call *c) {
    struct json_term a = c->arguments[0];
    if (!is_number(a)) return NOTHING;
    double x = json_as_double(a.value);
    if (c->function->variant == PLAIN || (c->function->variant == GREATEST && !signbit(x))) return a;
    __int128 whole;
    return as_whole(a, &whole) ? make_integer(c, -whole) : make_float(c, -x);
}

static struct json_term apply_rounding(const struct json_call *c) {
    if (as_whole(c->arguments[0], &(__int128){0})) return c->arguments[0];
    int64_t number;
    return round_with(c->function->variant == LEAST ? floor : ceil, c->arguments[0], &number)
               ? make_integer(c, number)
               : NOTHING;
}

static struct json_term apply_aggregate(const struct json_call *c) {
    enum variant variant = (enum variant)c->function->variant;
    double result = 0, count = 0, squares = 0;
    for (struct items it = items_of(c->arguments[0]); next_item(c, &it); count++) {
        if (!json_is_number(it.value)) return NOTHING;
        double x = json_as_double(it.value);
        result = count == 0            ? x
                 : variant == LEAST    ? fmin(result, x)
                 : variant == GREATEST ? fmax(result, x)
                                       : result + x;
    }
    if (count == 0 || !is_sequence(c->arguments[0])) return NOTHING;
    if (variant != DEVIATION) return make_float(c, variant == MEAN ? result / count : result);
    double drift = 0; /* the mean's rounding error, times the count */
    for (struct items it = items_of(c->arguments[0]); next_item(c, &it);) {
        double deviation = json_as_double(it.value) - result / count;
        drift += deviation;
        squares += deviation * deviation;
    }
    squares = fdim(squares, drift * (drift / count));
    return make_float(c, sqrt(squares / count));
}

/* --- strings and sequences --- */

static struct json_term apply_length(const struct json_call *c) {
    int64_t length = length_of(c, c->arguments[0]);
    return length < 0 ? NOTHING : make_integer(c, length);
}

static struct json_term apply_count(const struct json_call *c) {
    return make_integer(c, c->arguments[0].count);
}

static struct json_term apply_value(const struct json_call *c) {
    return c->arguments[0].count == 1 ? json_term_of(json_term_at(c->arguments[0], 0)) : NOTHING;
}

static struct json_term apply_concat(const struct json_call *c) {
    struct buf text = {0}, block = {0};
    size_t len = 0;
    for (size_t i = 0; i < c->count; i++) {
        if (!has_kind(c->arguments[i], JSON_STRING)) return NOTHING;
        len += json_as_string(c->arguments[i].value).len;
    }
    if (!may_grow(c->terms, &text, len)) return NOTHING;
    buf_reserve(&text, len + 1);
    for (size_t i = 0; i < c->count; i++)
        buf_append_slice(&text, json_as_string(c->arguments[i].value));
    json_put_string(&block, buf_slice(&text));
    buf_deinit(&text);
    return keep_value(c->terms, &block);
}

static struct json_term apply_index(const struct json_call *c) {
    struct json_term a = c->arguments[0];
    int64_t index = c->function->variant == GREATEST ? -1 : 0;
    if (!is_sequence(a) || (c->count == 2 && !round_with(trunc, c->arguments[1], &index))) return NOTHING;
    size_t count = a.kind == TERM_VALUE ? json_count(a.value) : a.count,
           at = (size_t)index + (index < 0 ? count : 0);
    if (at >= count) return NOTHING;
    if (a.kind != TERM_VALUE) return json_term_of(a.values[at]);
    json_terms_spend(c->terms,
                     (json_is_large(a.value.at) ? JSON_FLAT_ELEMENTS_MAX : at) / COUNTED_BYTES_PER_WORK);
    return json_term_of(json_child(a.value, at));
}

static struct json_term apply_keys(const struct json_call *c) {
    struct buf names = {0}, values = {0};
    if (c->arguments[0].kind != TERM_MATCHES && !has_kind(c->arguments[0], JSON_OBJECT)) return NOTHING;
    for (struct items objects = items_of(c->arguments[0]); next_item(c, &objects);) {
        if (json_kind_of(objects.value) != JSON_OBJECT) continue;
        for (struct json_iterator it = json_iterate(objects.value);
             json_next(&it) && may_grow(c->terms, &names, 1 + it.name.len);)
            json_put_string(&names, it.name);
    }
    const uint8_t *start = keep(c->terms, &names);
    for (size_t at = 0;
         at < names.len && json_terms_collect(c->terms, &values, (struct json_value){start + at});)
        at += json_size(start + at);
    return json_terms_list(c->terms, &values);
}

static void put_flat_copy(struct buf *out, struct json_value v) {
    size_t start = out->len;
    if (!json_is_large(v.at)) {
        buf_append(out, v.at, json_size(v.at));
    } else if (json_kind_of(v) == JSON_STRING) {
        json_put_string(out, json_as_string(v));
    } else {
        for (struct json_iterator it = json_iterate(v); json_next(&it);) {
            if (it.named) json_put_string(out, it.name);
            put_flat_copy(out, it.value);
        }
        json_set_header(out, start, 0, json_kind_of(v) == JSON_OBJECT ? TAG_OBJECT : TAG_ARRAY,
                        json_count(v));
    }
}

static struct json_term make_array(const struct json_call *c, struct json_term list) {
    struct buf block = {0};
    size_t count = 0;
    for (; count < list.count && may_grow(c->terms, &block, json_memory(list.values[count].at)); count++)
        put_flat_copy(&block, list.values[count]);
    json_set_header(&block, 0, 0, TAG_ARRAY, count);
    return keep_value(c->terms, &block);
}

static struct json_term apply_append(const struct json_call *c) {
    struct buf values = {0};
    struct json_term last =
        c->arguments[1].kind > TERM_VALUE ? make_array(c, c->arguments[1]) : c->arguments[1];
    if (last.kind == TERM_NOTHING) return NOTHING;
    for (struct items it = items_of(c->arguments[0]); next_item(c, &it);)
        json_terms_collect(c->terms, &values, it.value);
    json_terms_collect(c->terms, &values, last.value);
    return json_terms_list(c->terms, &values);
}

/* --- relations --- */

/* Equal values are tied, but so are all arrays, all objects, and integers that round to the same float. */
static int by_value(const void *left, const void *right) {
    struct json_value a = *(const struct json_value *)left, b = *(const struct json_value *)right;
    if (json_is_number(a) && json_is_number(b)) {
        double x = json_as_double(a), y = json_as_double(b);
        return (x > y) - (x < y);
    }
    int order = (int)json_kind_of(a) - (int)json_kind_of(b);
    return order || json_kind_of(a) != JSON_STRING ? order : slice_cmp(json_as_string(a), json_as_string(b));
}

static void sort_list(const struct json_call *c) {
    struct buf *sorted = &c->lookup->sorted;
    size_t count = 0, bytes = 0;
    for (struct items it = items_of(c->arguments[1]); next_item(c, &it); count++) {
        json_terms_collect(c->terms, sorted, it.value);
        bytes += json_memory(it.value.at);
    }
    c->terms->bytes += sorted->cap;
    if (json_terms_spend(c->terms, SORTING_WORK * (count + bytes / COMPARED_BYTES_PER_WORK)))
        qsort(sorted->ptr, count, sizeof(struct json_value), by_value);
}

/* The items of the second argument from the first that is not below `v`. Nothing while it is not sorted. */
static struct json_term sorted_from(const struct json_call *c, struct json_value v) {
    struct json_term list = c->arguments[1];
    if (c->lookup == NULL || (list.kind == TERM_VALUE ? json_count(list.value) : list.count) <= UNSORTED_MAX)
        return NOTHING;
    if (c->lookup->searches++ == UNSORTED_MAX) sort_list(c);
    const struct json_value *values = (void *)c->lookup->sorted.ptr;
    size_t count = c->lookup->sorted.len / sizeof(v), low = 0;
    for (size_t high = count; low < high;) {
        size_t middle = (low + high) / 2;
        if (json_terms_spend_on_comparing(c->terms, v, values[middle]) && by_value(&values[middle], &v) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return count ? (struct json_term){TERM_LIST, count - low, .values = values + low} : NOTHING;
}

/* Within a container, 1 differs from 1.0. */
static bool is_member(const struct json_call *c, struct json_term a) {
    if (a.kind != TERM_VALUE || !is_sequence(c->arguments[1])) return false;
    struct json_term sorted = sorted_from(c, a.value);
    bool is_sorted = sorted.kind == TERM_LIST;
    for (struct items it = items_of(is_sorted ? sorted : c->arguments[1]);
         next_item(c, &it) && (!is_sorted || by_value(&it.value, &a.value) == 0);)
        if (json_terms_spend_on_comparing(c->terms, a.value, it.value) &&
            json_equal(a.value, it.value, json_is_container(a.value)))
            return true;
    return false;
}

static bool has_members(const struct json_call *c, struct json_term a) {
    bool needs_all = c->function->variant == EVERY;
    if (!is_sequence(a)) return false;
    for (struct items it = items_of(a); next_item(c, &it);)
        if (is_member(c, json_term_of(it.value)) != needs_all) return !needs_all;
    return needs_all;
}

static bool has_size(const struct json_call *c, struct json_term a) {
    int64_t length = length_of(c, a), wanted;
    for (size_t i = 0; length >= 0 && i < c->arguments[1].count && json_terms_spend(c->terms, 1); i++) {
        struct json_term b = json_term_of(json_term_at(c->arguments[1], i));
        if (c->function->variant == LEAST
                ? has_kind(b, JSON_BOOLEAN) && json_as_boolean(b.value) == (length == 0)
                : round_with(trunc, b, &wanted) && wanted == length)
            return true;
    }
    return false;
}

/* Of several matches, one is enough. */
static struct json_term relate(const struct json_call *c,
                               bool (*test)(const struct json_call *c, struct json_term a)) {
    static const uint8_t truth = TAG_TRUE;
    struct json_term a = c->arguments[0];
    bool holds = a.kind != TERM_MATCHES && test(c, a);
    for (struct items it = items_of(a); a.kind == TERM_MATCHES && !holds && next_item(c, &it);)
        holds = test(c, json_term_of(it.value));
    return holds != (c->function->variant == NEGATED) ? json_term_of((struct json_value){&truth}) : NOTHING;
}

static struct json_term apply_in(const struct json_call *c) {
    return relate(c, is_member);
}

static struct json_term apply_overlap(const struct json_call *c) {
    if (c->lookup) return relate(c, has_members);
    struct json_lookup lookup = {0};
    struct json_call with_lookup = *c;
    with_lookup.lookup = &lookup;
    struct json_term result = relate(&with_lookup, has_members);
    c->terms->bytes -= lookup.sorted.cap;
    buf_deinit(&lookup.sorted);
    return result;
}

static struct json_term apply_size(const struct json_call *c) {
    return relate(c, has_size);
}

/* --- names --- */

static const struct json_function functions[] = {{"+", 2, apply_arithmetic, PLAIN},
                                                 {"-", 2, apply_arithmetic, PLAIN},
                                                 {"*", 2, apply_arithmetic, PLAIN},
                                                 {"/", 2, apply_arithmetic, PLAIN},
                                                 {"%", 2, apply_arithmetic, PLAIN},
                                                 {"+", 1, apply_sign, PLAIN},
                                                 {"-", 1, apply_sign, NEGATED},
                                                 {"abs", 1, apply_sign, GREATEST},
                                                 {"floor", 1, apply_rounding, LEAST},
                                                 {"ceiling", 1, apply_rounding, GREATEST},
                                                 {"sum", 1, apply_aggregate, SUM},
                                                 {"min", 1, apply_aggregate, LEAST},
                                                 {"max", 1, apply_aggregate, GREATEST},
                                                 {"avg", 1, apply_aggregate, MEAN},
                                                 {"stddev", 1, apply_aggregate, DEVIATION},
                                                 {"length", 1, apply_length, PLAIN},
                                                 {"count", 1, apply_count, PLAIN},
                                                 {"value", 1, apply_value, PLAIN},
                                                 {"concat", 0, apply_concat, PLAIN},
                                                 {"first", 1, apply_index, LEAST},
                                                 {"last", 1, apply_index, GREATEST},
                                                 {"index", 2, apply_index, PLAIN},
                                                 {"keys", 1, apply_keys, PLAIN},
                                                 {"append", 2, apply_append, PLAIN},
                                                 {0}};

static const struct json_function relations[] = {{"in", 2, apply_in, PLAIN},
                                                 {"nin", 2, apply_in, NEGATED},
                                                 {"subsetof", 2, apply_overlap, EVERY},
                                                 {"anyof", 2, apply_overlap, PLAIN},
                                                 {"noneof", 2, apply_overlap, NEGATED},
                                                 {"size", 2, apply_size, PLAIN},
                                                 {"sizeof", 2, apply_size, PLAIN},
                                                 {"empty", 2, apply_size, LEAST},
                                                 {0}};

static const struct json_function *find(const struct json_function *f, struct slice name, size_t arguments) {
    for (; f->name && name.len && arguments; f++)
        if ((f->arity == arguments || f->arity == 0) && slice_eq(name, slice_of(f->name))) return f;
    return NULL;
}

const struct json_function *json_function_named(struct slice name, size_t arguments) {
    return find(functions, name, arguments);
}

const struct json_function *json_relation_named(struct slice name) {
    return find(relations, name, 2);
}
