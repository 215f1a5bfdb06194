/* Combines the INFO of all shards into that of one server that has all their data. */
#ifndef TORC_PROXY_SHARD_INFO_H
#define TORC_PROXY_SHARD_INFO_H

#include "proxy/clients/client.h"

struct shard_info;

/* Asks the shards for these sections, on behalf of a deferred request whose client is there. `ready` takes
 * the result, and may run before this returns. A shard that gives no answer adds nothing. */
void shard_info_collect(struct request *whole, const struct slice *sections, int count,
                        void (*ready)(void *owner, struct shard_info *info), void *owner);
void shard_info_destroy(struct shard_info **info);

/* Adds the proxy's own share of some sums, given as lines of INFO. */
void shard_info_add_own(struct shard_info *info, struct slice lines);
double shard_info_keys(const struct shard_info *info); /* in all databases */
/* `name` must be a number among the fields of shard_fields.h. */
double shard_info_number(const struct shard_info *info, const char *name);
/* Appends the lines of a section, without its title. */
void shard_info_write(const struct shard_info *info, const char *section, struct buf *out);

#endif
