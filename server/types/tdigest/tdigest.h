/* A t-digest: observations, summarised as centroids in the order of their means. Centroids near the extremes
 * are small, so that extreme quantiles are precise. All of it is the head of a sketch
 * (server/value/sketch.h).
 *
 * RedisBloom buffers observations, and merges them when the digest is read or saved, so its copies drift
 * apart. Here each write leaves a finished digest: a read changes nothing, and RDB holds the exact state. */
#ifndef TORC_TYPES_TDIGEST_H
#define TORC_TYPES_TDIGEST_H

#include "server/value/sketch.h"

#define TDIGEST_COMPRESSION_MAX 1000000
#define TDIGEST_WEIGHT_LIMIT    0x1p63 /* the total weight stays below it */

struct centroid {
    double mean, weight;
};

struct tdigest {
    double min, max, weight;
    uint64_t compressions;
    uint32_t compression, count;
    struct centroid centroids[]; /* the head may have room for more than `count` */
};

static inline struct tdigest *tdigest_of(const struct entry *e) {
    return sketch_head(sketch_of(e));
}
/* RedisBloom loads no more centroids than this. */
static inline uint32_t tdigest_capacity(const struct tdigest *t) {
    return 6 * t->compression + 10;
}

struct entry *tdigest_create(struct slice key, uint32_t compression);
void tdigest_reset(struct entry *e);
/* Adds observations, which are finite centroids of weight 1. It may reorder them. */
void tdigest_add(struct entry *e, struct centroid *observations, size_t count);
/* `from` is another digest. */
void tdigest_merge(struct entry *e, const struct tdigest *from);

/* These return NaN for an empty digest. Quantiles are from 0 to 1. */
double tdigest_quantile(const struct tdigest *t, double quantile);
double tdigest_cdf(const struct tdigest *t, double value);
double tdigest_trimmed_mean(const struct tdigest *t, double low, double high);

#endif
