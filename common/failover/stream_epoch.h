/* Replication ids that encode the epoch in which a replication stream was written. The primary of epoch 5
 * uses this id (without the spaces):
 *
 *      70c 0000000000005 <16 random digits> <CRC-32 of the first 32 digits, 8 digits>
 *
 * The epoch of a server's last write can therefore be read from its replication id. That id already
 * survives restarts from RDB and AOF, and propagates through chains of replicas, including real Redis
 * servers. */
#ifndef TORC_COMMON_FAILOVER_STREAM_EPOCH_H
#define TORC_COMMON_FAILOVER_STREAM_EPOCH_H

#include "common/base/rng.h"
#include "common/base/slice.h"

#define STREAM_EPOCH_ID_LEN 40
#define STREAM_EPOCH_MAX    (((uint64_t)1 << 52) - 1)

/* Writes a new NUL-terminated id. `epoch` must be in 1..STREAM_EPOCH_MAX. */
void stream_epoch_id(char out[STREAM_EPOCH_ID_LEN + 1], uint64_t epoch, struct rng *rng);
/* Returns the epoch encoded in `id`, or 0 if the id does not have this form. */
uint64_t stream_epoch_of(struct slice id);

#endif
