/* Bits are read and written with unaligned words. So a chunk ends with some spare bytes, and all bits behind
 * its last sample are zero. */
#include "server/types/timeseries/chunk.h"
#include "common/base/panic.h"
#include "common/base/slab.h"

#define SPARE_BYTES 32 /* the longest sample, and one word */
#define PARSED_MAX  ((size_t)4 << 20)

static const uint8_t change_widths[] = {0, 5, 8, 11, 15, 32, 64};

/* --- bits --- */

/* At least the lowest 57 bits are valid. */
static inline uint64_t peek(const char *data, uint32_t bit) {
    uint64_t word;
    memcpy(&word, data + bit / 8, sizeof(word));
    return word >> bit % 8;
}

static inline uint64_t lowest(uint64_t bits, unsigned width) {
    return width == 64 ? bits : bits & (((uint64_t)1 << width) - 1);
}

static inline uint64_t take(const char *data, uint32_t *bit, unsigned width) {
    uint64_t bits = peek(data, *bit);
    if (width > 56) bits |= peek(data, *bit + 32) << 32;
    *bit += width;
    return lowest(bits, width);
}

static inline void put(char *data, uint32_t *bit, uint64_t bits, unsigned width) {
    char *at = data + *bit / 8;
    uint64_t word = (uint8_t)*at | lowest(bits, width) << *bit % 8;
    memcpy(at, &word, sizeof(word));
    at[8] = (char)(lowest(bits, width) >> 56 >> (8 - *bit % 8));
    *bit += width;
}

static void clear_behind_end(struct ts_chunk *c) {
    char *at = c->data + c->end.bit / 8;
    *at = (char)lowest((uint8_t)*at, c->end.bit % 8);
    memset(at + 1, 0, SPARE_BYTES - 1);
}

static inline int64_t sign_extend(uint64_t bits, unsigned width) {
    return width ? (int64_t)(bits << (64 - width)) >> (64 - width) : 0;
}

/* --- samples --- */

static uint64_t bits_of(double value) {
    uint64_t bits;
    memcpy(&bits, &value, sizeof(bits));
    return value == value ? bits : 0x7ff8000000000000; /* processors differ in the NaN that they compute */
}

static void put_sample(char *data, struct ts_position *p, struct ts_sample sample) {
    int64_t change = sample.time - p->time - p->interval;
    unsigned ones = 0;
    while (sign_extend((uint64_t)change, change_widths[ones]) != change)
        ones++;
    put(data, &p->bit, (1u << ones) - 1, ones + (ones < 6));
    put(data, &p->bit, (uint64_t)change, change_widths[ones]);
    p->interval += change;
    p->time = sample.time;

    uint64_t differing = bits_of(sample.value) ^ p->value_bits;
    p->value_bits ^= differing;
    if (differing == 0) {
        p->bit++;
        return;
    }
    unsigned leading = (unsigned)__builtin_clzll(differing | (uint64_t)1 << 32),
             trailing = (unsigned)__builtin_ctzll(differing);
    if (leading >= p->leading && trailing >= p->trailing &&
        leading + trailing < 11u + p->leading + p->trailing) {
        put(data, &p->bit, 1, 2);
    } else {
        put(data, &p->bit, 3 | leading << 2 | (63 - leading - trailing) << 7, 13);
        p->leading = (uint8_t)leading;
        p->trailing = (uint8_t)trailing;
    }
    put(data, &p->bit, differing >> p->trailing, 64u - p->leading - p->trailing);
}

/* Any bits are safe to read: sums wrap, and a window is cut to the word. */
static inline __attribute__((always_inline)) void take_sample(const char *data, struct ts_position *p) {
    uint64_t head = peek(data, p->bit++);
    if (head & 1) {
        unsigned ones = (unsigned)__builtin_ctzll(~head | 64), width = change_widths[ones];
        p->bit += ones - (ones == 6);
        p->interval =
            (int64_t)((uint64_t)p->interval + (uint64_t)sign_extend(take(data, &p->bit, width), width));
        head = peek(data, p->bit);
    } else {
        head >>= 1;
    }
    p->time = (int64_t)((uint64_t)p->time + (uint64_t)p->interval);
    p->bit++;
    if (!(head & 1)) return;
    p->bit++;
    if (head & 2) {
        p->leading = head >> 2 & 31;
        unsigned used = p->leading + (head >> 7 & 63) + 1;
        p->trailing = (uint8_t)(used < 64 ? 64 - used : 0);
        p->bit += 11;
    }
    p->value_bits ^= take(data, &p->bit, 64u - p->leading - p->trailing) << p->trailing;
}

/* --- chunks --- */

static size_t size_needed(const struct ts_chunk *c) {
    return sizeof(*c) + c->end.bit / 8 + SPARE_BYTES;
}

static void resize(struct ts_chunk **c, size_t size) {
    size_t before = (*c)->size;
    *c = slab_realloc(*c, before, size);
    if (size > before) memset((char *)*c + before, 0, size - before);
    (*c)->size = (uint32_t)size;
}

struct ts_position ts_chunk_start(const struct ts_chunk *c) {
    return (struct ts_position){
        .time = c->first.time, .value_bits = bits_of(c->first.value), .leading = 32, .trailing = 32};
}

struct ts_chunk *ts_chunk_create(struct ts_sample first) {
    struct ts_chunk *c = slab_zalloc(sizeof(*c) + SPARE_BYTES);
    *c = (struct ts_chunk){.first = first, .count = 1, .size = sizeof(*c) + SPARE_BYTES};
    c->end = ts_chunk_start(c);
    return c;
}

struct ts_chunk *ts_chunk_copy(const struct ts_chunk *c) {
    return memcpy(slab_alloc(c->size), c, c->size);
}

void ts_chunk_free(struct ts_chunk *c) {
    slab_free(c, c->size);
}

void ts_chunk_shrink(struct ts_chunk **c) {
    resize(c, size_needed(*c));
}

bool ts_chunk_append(struct ts_chunk **c, struct ts_sample sample, size_t bytes_max) {
    struct ts_position end = (*c)->end;
    put_sample((*c)->data, &end, sample);
    if (((size_t)end.bit + 7) / 8 > bytes_max) {
        clear_behind_end(*c);
        return false;
    }
    (*c)->before_last = (*c)->end;
    (*c)->end = end;
    (*c)->count++;
    if (size_needed(*c) > (*c)->size) resize(c, slab_good_size(size_needed(*c) / 4 * 5));
    return true;
}

void ts_chunk_set_last(struct ts_chunk **c, double value) {
    struct ts_sample sample = {(*c)->end.time, value};
    if ((*c)->count == 1) {
        (*c)->first = sample;
        (*c)->end = ts_chunk_start(*c);
        return;
    }
    (*c)->end = (*c)->before_last;
    (*c)->count--;
    clear_behind_end(*c);
    ts_chunk_append(c, sample, SIZE_MAX);
}

size_t ts_chunk_read(const struct ts_chunk *c, struct ts_position *p, int64_t until, struct ts_sample *out,
                     size_t count) {
    struct ts_position at = *p;
    size_t done = 0;
    if (until >= c->end.time) until = c->end.time - 1;
    while (done < count && at.time <= until) {
        take_sample(c->data, &at);
        out[done++] = ts_sample_at(&at);
    }
    *p = at;
    return done;
}

struct ts_chunk *ts_chunk_parse(struct ts_sample first, uint64_t count, struct slice data) {
    if (first.time < 0 || count == 0 || data.len > PARSED_MAX) return NULL;
    struct ts_chunk *c = ts_chunk_create(first);
    resize(&c, c->size + data.len);
    if (data.len) memcpy(c->data, data.ptr, data.len);
    for (; c->count < count; c->count++) {
        c->before_last = c->end;
        take_sample(c->data, &c->end);
        if (c->end.bit <= 8 * data.len && c->end.time > c->before_last.time) continue;
        ts_chunk_free(c);
        return NULL;
    }
    clear_behind_end(c);
    ts_chunk_shrink(&c);
    return c;
}

/* --- editing --- */

struct ts_cut ts_chunk_cut(const struct ts_chunk *c, int64_t time) {
    struct ts_position before = {0}, next = ts_chunk_start(c);
    uint32_t count = 0;
    must(time <= c->end.time);
    for (; next.time < time; count++) {
        before = next;
        take_sample(c->data, &next);
    }
    return (struct ts_cut){count, before, next};
}

static void append_or_create(struct ts_chunk **c, struct ts_sample sample) {
    if (*c)
        ts_chunk_append(c, sample, SIZE_MAX);
    else
        *c = ts_chunk_create(sample);
}

/* Appends the `count` samples of `from` that follow this bit, as they are encoded there. */
static void copy_rest(struct ts_chunk **to, const struct ts_chunk *from, uint32_t bit, uint32_t count) {
    resize(to, sizeof(**to) + ((*to)->end.bit + from->end.bit - bit) / 8 + SPARE_BYTES);
    struct ts_chunk *c = *to;
    uint32_t end = c->end.bit;
    while (bit < from->end.bit) {
        unsigned width = from->end.bit - bit < 56 ? from->end.bit - bit : 56;
        put(c->data, &end, take(from->data, &bit, width), width);
    }
    c->before_last = from->before_last;
    c->before_last.bit = end - (from->end.bit - from->before_last.bit);
    c->end = from->end;
    c->end.bit = end;
    c->count += count;
}

/* Samples are encoded anew only until the interval and the window are again those of the old chunk. */
struct ts_chunk *ts_chunk_edit(const struct ts_chunk *c, const struct ts_cut *cut, int64_t until,
                               const struct ts_sample *added) {
    struct ts_chunk *fresh = NULL;
    if (cut->count) {
        fresh = ts_chunk_copy(c);
        fresh->count = cut->count;
        fresh->end = cut->before;
        clear_behind_end(fresh);
        memset((char *)fresh + size_needed(fresh), 0, fresh->size - size_needed(fresh));
        if (added == NULL && until >= c->end.time)
            fresh->before_last = ts_chunk_cut(c, fresh->end.time).before;
    }
    if (added) append_or_create(&fresh, *added);
    struct ts_position at = cut->next;
    for (uint32_t left = c->count - cut->count; until < c->end.time; take_sample(c->data, &at)) {
        left--;
        if (at.time <= until) continue;
        append_or_create(&fresh, ts_sample_at(&at));
        if (left == 0) break;
        const struct ts_position *end = &fresh->end;
        if (end->interval != at.interval || end->value_bits != at.value_bits || end->leading != at.leading ||
            end->trailing != at.trailing)
            continue;
        copy_rest(&fresh, c, at.bit, left);
        break;
    }
    must(fresh != NULL);
    ts_chunk_shrink(&fresh);
    return fresh;
}
