/* What the servers' INFO says, as one server would: keys, expiry, hits, persistence, blocked keys, errors. */
#ifndef TORC_PROXY_SHARD_INFO_H
#define TORC_PROXY_SHARD_INFO_H

#include "common/base/buf.h"

struct shard_info;

/* The request whose replies shard_info_add reads, in multibulk form. */
extern const struct slice shard_info_request;

/* Of databases 0 to databases - 1. */
struct shard_info *shard_info_create(int databases);
void shard_info_destroy(struct shard_info **info);
/* Adds a server's reply (borrowed). One that is an error, or is not understood, adds nothing. */
void shard_info_add(struct shard_info *info, struct slice reply);
uint64_t shard_info_keys(const struct shard_info *info); /* in all databases */
/* Appends the lines of a section ("clients", "persistence", "stats", "errorstats", "keyspace"), without its
 * title. */
void shard_info_write(const struct shard_info *info, const char *section, struct buf *out);

#endif
