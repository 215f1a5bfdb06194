/* A chunk: samples in the order of their times, compressed as in the Gorilla paper. The first sample stands
 * in the header. Each further one is a time and a value, lowest bit first:
 *
 *      time    up to six ones, ended by a zero if fewer │ the change of the interval, in 0, 5, 8, 11, 15, 32 or 64 bits
 *      value   0                                          the same as before
 *              1 0 │ bits                                 its xor with the previous one, in the previous window
 *              1 1 │ leading zeros (5) │ length - 1 (6) │ bits
 *
 * A chunk is never empty, and its allocation grows with it. */
#ifndef TORC_TYPES_TIMESERIES_CHUNK_H
#define TORC_TYPES_TIMESERIES_CHUNK_H

#include "common/timeseries/aggregate.h"

/* The place behind a sample, from which reading or writing can go on. */
struct ts_position {
    int64_t time, interval;
    uint64_t value_bits;
    uint32_t bit;
    uint8_t leading, trailing; /* the zeros around the window */
};

struct ts_chunk {
    struct ts_sample first;
    struct ts_position end;
    struct ts_position before_last; /* so that a counter's last sample is replaced without decoding */
    uint32_t count;
    uint32_t size : 31;      /* of the allocation */
    uint32_t is_retired : 1; /* only a walk has it, which frees it */
    char data[];
};

static inline struct ts_sample ts_sample_at(const struct ts_position *p) {
    struct ts_sample sample = {.time = p->time};
    memcpy(&sample.value, &p->value_bits, sizeof(double));
    return sample;
}
/* Its bits, padded with zeros to whole words; at least one. */
static inline struct slice ts_chunk_data(const struct ts_chunk *c) {
    return (struct slice){c->data, c->end.bit ? ((size_t)c->end.bit + 63) / 64 * 8 : 8};
}

struct ts_chunk *ts_chunk_create(struct ts_sample first);
struct ts_chunk *ts_chunk_copy(const struct ts_chunk *c);
void ts_chunk_free(struct ts_chunk *c);

/* These may move the chunk. Appending returns false if the data would exceed `bytes_max`. */
bool ts_chunk_append(struct ts_chunk **c, struct ts_sample sample, size_t bytes_max);
void ts_chunk_set_last(struct ts_chunk **c, double value);
void ts_chunk_shrink(struct ts_chunk **c);

/* The place behind the first sample. */
struct ts_position ts_chunk_start(const struct ts_chunk *c);
/* Reads the samples behind *p, up to `count` and up to the first one that is later than `until`. */
size_t ts_chunk_read(const struct ts_chunk *c, struct ts_position *p, int64_t until, struct ts_sample *out,
                     size_t count);

/* A place between two samples. */
struct ts_cut {
    uint32_t count;            /* of the samples before it */
    struct ts_position before; /* behind the last of them, if there is one */
    struct ts_position next;   /* behind the following sample */
};
/* Before the first sample at `time` or later, which must exist. */
struct ts_cut ts_chunk_cut(const struct ts_chunk *c, int64_t time);
/* A new chunk, in which `added` (may be NULL) replaces the samples from the cut up to the time `until`. At
 * least one sample must result. */
struct ts_chunk *ts_chunk_edit(const struct ts_chunk *c, const struct ts_cut *cut, int64_t until,
                               const struct ts_sample *added);

/* A chunk from untrusted bits; NULL if they are not `count` samples in order. */
struct ts_chunk *ts_chunk_parse(struct ts_sample first, uint64_t count, struct slice data);

#endif
