/* Estimates from a t-digest (see tdigest.h). Half of a centroid's weight is taken to lie on each side of its
 * mean, spread evenly up to the neighbour's mean. A centroid of weight 1 is an exact observation, and is not
 * spread; neither are the minimum and the maximum. The same centroids give the same answers in RedisBloom. */
#include "server/types/tdigest/tdigest.h"
#include <math.h>

/* The weight on each side of a centroid that lies exactly at its mean. */
static double unspread(const struct centroid *c) {
    return c->weight == 1 ? 0.5 : 0;
}

static double clamp(double value, double low, double high) {
    return value > high ? high : value >= low ? value : low;
}

/* The value at `rank` observations from an extreme, within the outer half of the centroid next to it. */
static double value_in_tail(const struct centroid *c, double extreme, double rank) {
    return rank <= 1 ? extreme : extreme + (rank - 1) / (c->weight / 2 - 1) * (c->mean - extreme);
}

/* The inverse. */
static double rank_in_tail(const struct centroid *c, double extreme, double value) {
    return value == extreme ? 0.5 : 1 + (value - extreme) / (c->mean - extreme) * (c->weight / 2 - 1);
}

double tdigest_quantile(const struct tdigest *t, double quantile) {
    if (t->count <= 1) return t->count ? t->centroids[0].mean : NAN;
    const struct centroid *c = t->centroids, *last = c + t->count - 1;
    double rank = quantile * t->weight, at_mean = c->weight / 2;
    if (rank < 1 || rank < at_mean) return value_in_tail(c, t->min, rank);
    if (rank > t->weight - 1) return t->max;
    for (; c < last; c++) {
        double at_next = at_mean + (c[0].weight + c[1].weight) / 2;
        if (rank < at_next) {
            double behind = rank - at_mean - unspread(c), ahead = at_next - rank - unspread(c + 1);
            if (behind < 0) return c[0].mean;
            if (ahead <= 0) return c[1].mean;
            return clamp((c[0].mean * ahead + c[1].mean * behind) / (ahead + behind), c[0].mean, c[1].mean);
        }
        at_mean = at_next;
    }
    return value_in_tail(last, t->max, t->weight - rank);
}

double tdigest_cdf(const struct tdigest *t, double value) {
    if (t->count == 0) return NAN;
    if (value < t->min || value > t->max) return value > t->max;
    if (t->count == 1) return 0.5;
    const struct centroid *c = t->centroids, *last = c + t->count - 1;
    if (value < c->mean) return clamp(rank_in_tail(c, t->min, value) / t->weight, 0, 1);
    if (value > last->mean) return clamp(1 - rank_in_tail(last, t->max, value) / t->weight, 0, 1);

    double below = 0, equal = 0;
    for (; c->mean < value; c++)
        below += c->weight;
    if (c->mean > value) {
        const struct centroid *left = c - 1;
        double spread = (left->weight + c->weight) / 2 - unspread(left) - unspread(c);
        double passed = clamp(spread * (value - left->mean) / (c->mean - left->mean), 0, spread);
        return clamp((below - left->weight / 2 + unspread(left) + passed) / t->weight, 0, 1);
    }
    if (c == last) return 1 - 0.5 / t->weight;
    for (; c <= last && c->mean == value; c++)
        equal += c->weight;
    return clamp((below + equal / 2) / t->weight, 0, 1);
}

double tdigest_trimmed_mean(const struct tdigest *t, double low, double high) {
    if (t->count <= 1) return t->count ? t->centroids[0].mean : NAN;
    double from = floor(t->weight * low), until = ceil(t->weight * high), below = 0, sum = 0, weight = 0;
    for (const struct centroid *c = t->centroids; c < t->centroids + t->count && below < until; c++) {
        double inside = c->weight;
        if (below < from || below + inside > until)
            inside = clamp(inside - clamp(from - below, 0, inside), 0, until - below);
        sum += c->mean * inside;
        weight += inside;
        below += c->weight;
    }
    return sum / weight;
}
