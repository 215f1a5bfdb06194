/* Numbers of subscribers by the 64-bit hash of a name. The name is not kept, so an entry's size is fixed. */
#ifndef TORC_PUBSUB_COUNT_TABLE_H
#define TORC_PUBSUB_COUNT_TABLE_H

#include <stddef.h>
#include <stdint.h>

/* All zero is an empty table. It holds memory only while it has entries. */
struct count_table {
    struct count_cell {
        uint64_t hash;
        size_t number; /* 0: the cell is free */
    } *cells;          /* owned */
    size_t cap, count; /* cap is 0 or a power of two */
};

size_t count_table_get(const struct count_table *t, uint64_t hash); /* 0: not there */
/* A number of 0 removes the entry. */
void count_table_set(struct count_table *t, uint64_t hash, size_t number);
/* Adds the numbers of `part` to those of `sums`. With a `sign` of -1 it takes them out again. */
void count_table_add(struct count_table *sums, const struct count_table *part, int sign);
void count_table_clear(struct count_table *t);

#endif
