/* The beginning and the end of a keyspace. */
#ifndef TORC_KEYSPACE_LIFECYCLE_H
#define TORC_KEYSPACE_LIFECYCLE_H

#include "server/keyspace/keyspace.h"

/* conf is copied; account and io (for the jobs of the reaper; NULL: it works on this thread) are borrowed.
 * `now_ms` is the present, `seed` NULL draws from the system. */
void keyspace_init(struct keyspace *ks, const struct keyspace_conf *conf, struct mem_account *account,
                   struct io *io, int64_t now_ms, const uint64_t *seed);
void keyspace_deinit(struct keyspace *ks);

#endif
