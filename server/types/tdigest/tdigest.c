/* Writes to a t-digest (see tdigest.h), by the two algorithms of Dunning and Ertl.
 *
 * A single observation joins the nearest centroid if that may grow, and otherwise becomes a centroid. Many
 * observations, or another digest, are merged in one pass, which also joins all neighbours that fit together.
 *
 * Of n observations, a centroid at the quantile q may have n · q(1 - q) · 2π ln(n) / compression, as in
 * RedisBloom. */
#include "server/types/tdigest/tdigest.h"
#include <float.h>
#include <math.h>
#include <stdlib.h>

#define ROOM_STEP 16 /* centroids by which the allocation grows */
#define BATCH_MIN 64 /* so many observations are sorted and merged */

void tdigest_reset(struct entry *e) {
    struct tdigest *t = sketch_resize_head(e, sizeof(*t));
    *t = (struct tdigest){.min = DBL_MAX, .max = -DBL_MAX, .compression = t->compression};
}

struct entry *tdigest_create(struct slice key, uint32_t compression) {
    struct entry *e = sketch_create(VALUE_TDIGEST, key, (struct slice){NULL, sizeof(struct tdigest)});
    tdigest_of(e)->compression = compression;
    tdigest_reset(e);
    return e;
}

static struct tdigest *set_room(struct entry *e, size_t count) {
    size_t room = (count + ROOM_STEP - 1) / ROOM_STEP * ROOM_STEP;
    return sketch_resize_head(e, sizeof(struct tdigest) + room * sizeof(struct centroid));
}

static void widen(struct tdigest *t, double min, double max) {
    if (min < t->min) t->min = min;
    if (max > t->max) t->max = max;
}

/* --- the size of centroids --- */

static double scale_of(const struct tdigest *t) {
    return 2 * M_PI * log(t->weight) / (t->compression * t->weight);
}

/* Whether a centroid may have this weight, if `below` lies before it. */
static bool may_weigh(double weight, double below, double total, double scale) {
    double until = below + weight;
    return weight <= below * (total - below) * scale && weight <= until * (total - until) * scale;
}

/* The new mean stays between the two, in spite of rounding and overflow, so the order is kept. */
static void absorb(struct centroid *c, struct centroid other) {
    double low = c->mean < other.mean ? c->mean : other.mean,
           high = c->mean < other.mean ? other.mean : c->mean;
    c->weight += other.weight;
    double mean = c->mean + (other.mean - c->mean) * other.weight / c->weight;
    c->mean = mean > high ? high : mean >= low ? mean : low;
}

static void join_neighbours(struct tdigest *t, double scale) {
    struct centroid *last = t->centroids;
    double below = 0, total = t->weight;
    for (uint32_t i = 1; i < t->count; i++) {
        if (may_weigh(last->weight + t->centroids[i].weight, below, total, scale)) {
            absorb(last, t->centroids[i]);
        } else {
            below += last->weight;
            *++last = t->centroids[i];
        }
    }
    t->count = (uint32_t)(last - t->centroids) + 1;
}

static void compress(struct entry *e) {
    struct tdigest *t = tdigest_of(e);
    join_neighbours(t, scale_of(t));
    /* Only a tiny compression, or weights beyond the precision of a double, can leave too many. */
    for (; t->count >= tdigest_capacity(t); t->count--) {
        absorb(&t->centroids[t->count - 3], t->centroids[t->count - 2]);
        t->centroids[t->count - 2] = t->centroids[t->count - 1];
    }
    t->compressions++;
    set_room(e, t->count);
}

/* --- adding --- */

static void add_one(struct entry *e, struct centroid one) {
    struct tdigest *t = tdigest_of(e);
    struct centroid *c = t->centroids;
    widen(t, one.mean, one.mean);
    t->weight++;
    uint32_t at = 0;
    double below = 0;
    for (; at + 4 <= t->count && c[at + 3].mean < one.mean; at += 4)
        below += (c[at].weight + c[at + 1].weight) + (c[at + 2].weight + c[at + 3].weight);
    for (; at < t->count && c[at].mean < one.mean; at++)
        below += c[at].weight;
    if (at > 0 && at < t->count) {
        bool left = one.mean - c[at - 1].mean < c[at].mean - one.mean;
        struct centroid *nearest = &c[at - left];
        if (may_weigh(nearest->weight + 1, left ? below - nearest->weight : below, t->weight, scale_of(t))) {
            absorb(nearest, one);
            return;
        }
    }
    t = set_room(e, (size_t)t->count + 1);
    memmove(&t->centroids[at + 1], &t->centroids[at], (t->count++ - at) * sizeof(one));
    t->centroids[at] = one;
    if (t->count > tdigest_capacity(t) / 2) compress(e);
}

static void add_sorted(struct entry *e, const struct centroid *added, size_t count, double weight) {
    size_t own = tdigest_of(e)->count;
    struct tdigest *t = set_room(e, own + count);
    widen(t, added[0].mean, added[count - 1].mean);
    t->weight += weight;
    t->count += (uint32_t)count;
    for (struct centroid *to = t->centroids + t->count; count > 0;)
        *--to = own > 0 && t->centroids[own - 1].mean > added[count - 1].mean ? t->centroids[--own]
                                                                              : added[--count];
    compress(e);
}

static int compare_means(const void *a, const void *b) {
    double one = ((const struct centroid *)a)->mean, other = ((const struct centroid *)b)->mean;
    return (one > other) - (one < other);
}

void tdigest_add(struct entry *e, struct centroid *observations, size_t count) {
    while (count >= BATCH_MIN) {
        size_t capacity = tdigest_capacity(tdigest_of(e)), batch = count < capacity ? count : capacity;
        qsort(observations, batch, sizeof(*observations), compare_means);
        add_sorted(e, observations, batch, (double)batch);
        observations += batch;
        count -= batch;
    }
    for (size_t i = 0; i < count; i++)
        add_one(e, observations[i]);
}

void tdigest_merge(struct entry *e, const struct tdigest *from) {
    if (from->count == 0) return;
    widen(tdigest_of(e), from->min, from->max);
    add_sorted(e, from->centroids, from->count, from->weight);
}
