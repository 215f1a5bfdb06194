/* The position of a data set in the replication stream (server/repl), from which a server that loads it can
 * resume. RDB files store it in Redis's aux fields repl-id, repl-offset and repl-stream-db. */
#ifndef TORC_PERSIST_STREAM_POINT_H
#define TORC_PERSIST_STREAM_POINT_H

#include "common/base/slice.h"
#include <stdint.h>

#define STREAM_ID_LEN 40

struct stream_point {
    char id[STREAM_ID_LEN + 1]; /* the replication id; "": no position is known */
    uint64_t offset;
    int db;          /* the database selected at that offset; -1: the stream will send a SELECT */
    bool may_differ; /* as in server/repl/core/repl_stream.h */
};

#define AUX_MAY_DIFFER "torc-may-differ"

/* Stores the aux field in *point if it is one of these. */
void stream_point_read(struct stream_point *point, struct slice name, struct slice value);

#endif
