/* A count-min sketch: `depth` rows of `width` 32-bit counters, in the one array of a sketch
 * (server/value/sketch.h). An item has one counter in each row, and its estimate is the least of them. */
#ifndef TORC_TYPES_CMS_H
#define TORC_TYPES_CMS_H

#include "server/value/sketch_format.h"

#define CMS_DEPTH_MAX 65536 /* limits the work for one item */

struct __attribute__((packed)) cms {
    uint64_t width, depth, total;
};

struct cms_source {
    const struct sketch *sketch;
    int64_t weight;
};

extern const struct sketch_format cms_format;

uint32_t cms_query(const struct sketch *s, struct slice item);
/* Returns the new estimate. Counters stop at UINT32_MAX. */
uint32_t cms_increment(struct sketch *s, struct slice item, uint64_t amount);
/* Replaces `s` by the weighted sum of the sources, which have its dimensions and may include it. Returns
 * false, and changes nothing, if a sum is out of range. */
bool cms_merge(struct sketch *s, const struct cms_source *sources, size_t count);

#endif
