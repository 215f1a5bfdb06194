/* The reducers of GROUPBY. A cell holds what the series of a group have at one time. Its value depends
 * neither on the order of the samples nor on how cells were merged, and so not on the sharding. */
#ifndef TORC_TIMESERIES_REDUCE_H
#define TORC_TIMESERIES_REDUCE_H

#include "common/timeseries/aggregate.h"

/* Each number is cut into digits of 32 bits, at fixed powers of two. A sum keeps the three highest places
 * that any number has had, and carries nothing between them. That is at least 65 bits of the largest number.
 */
struct __attribute__((packed)) ts_sum {
    uint64_t digits[3]; /* in two's complement, the highest place first */
    uint8_t place;
    uint8_t infinities; /* bit 0: positive, bit 1: negative */
};

/* It starts as zero, apart from its time. Servers send it to proxies, so its layout is fixed. */
struct __attribute__((packed, may_alias)) ts_cell {
    int64_t time;
    uint32_t count;
    union __attribute__((packed)) {
        struct {
            struct ts_sum sum, squares;
            struct ts_sum remainders; /* what rounding took from each square */
        };
        struct __attribute__((packed)) {
            double min, max;
        };
    };
};

/* A reducer uses only so many bytes at the start of a cell. */
size_t ts_cell_bytes(enum ts_aggregator reducer);
void ts_cell_add(struct ts_cell *c, enum ts_aggregator reducer, double value);
void ts_cell_merge(struct ts_cell *c, enum ts_aggregator reducer, const struct ts_cell *other);
double ts_cell_value(const struct ts_cell *c, enum ts_aggregator reducer);

#endif
