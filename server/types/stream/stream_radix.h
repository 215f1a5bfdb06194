/* The size of Redis's radix tree for a stream's nodes, which XINFO STREAM reports. */
#ifndef TORC_TYPES_STREAM_RADIX_H
#define TORC_TYPES_STREAM_RADIX_H

#include "server/types/stream/stream.h"

/* The first call for a stream visits all its nodes. From then on the stream keeps the number. */
int64_t stream_radix_nodes(const struct stream *s);
/* To be called before the node `id` is inserted (`sign` 1), and after it was removed (-1). */
void stream_radix_update(struct stream *s, struct stream_id id, int sign);

#endif
