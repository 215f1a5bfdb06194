/* Values as bytes, in the parts that shards send and in cursors. */
#ifndef TORC_SEARCH_WIRE_H
#define TORC_SEARCH_WIRE_H

#include "common/search/value.h"

void search_wire_put_count(struct buf *out, uint64_t count);
void search_wire_put_number(struct buf *out, double number);
void search_wire_put_string(struct buf *out, struct slice string);
void search_wire_put_value(struct buf *out, struct search_value value);

/* Malformed bytes set `broken` and empty the reader, whose results are then zero. So one check may follow
 * many reads. */
struct search_wire {
    struct slice rest;
    bool broken;
};

uint64_t search_wire_count(struct search_wire *in, uint64_t max);
double search_wire_number(struct search_wire *in);
/* Strings are borrowed from the input. */
struct slice search_wire_string(struct search_wire *in);
struct search_value search_wire_value(struct search_wire *in, struct search_arena *arena);

#endif
