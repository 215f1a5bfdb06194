/* How far the compaction of one value has come. It starts as zero. It holds no pointer, so the value may
 * change, or be replaced by any other, between two steps. */
#ifndef TORC_TYPES_VALUE_CURSOR_H
#define TORC_TYPES_VALUE_CURSOR_H

#include "server/ds/name_index.h"
#include "server/ds/stream_id.h"

struct value_cursor {
    size_t bucket; /* of a table */
    size_t index;  /* of a list's element, or a rank */
    unsigned stage;
    struct stream_id id;
    struct name_position outer, inner; /* a stream's group and consumer, or its producer and idempotent id */
};

#endif
