/* The size of Redis's radix tree for a stream's nodes, which XINFO STREAM reports. */
#ifndef TORC_TYPES_STREAM_RADIX_H
#define TORC_TYPES_STREAM_RADIX_H

#include "server/ds/id_tree.h"

/* While *kept is 0, this visits all ids. From then on *kept has the number. */
int64_t stream_radix_nodes(const struct id_tree *ids, uint32_t *kept);
/* To be called before the node `id` is inserted (`sign` 1), and after it was removed (-1). */
void stream_radix_update(const struct id_tree *ids, uint32_t *kept, struct stream_id id, int sign);

#endif
