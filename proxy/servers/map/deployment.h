/* Gets the whole map from Torc's sentinels, for a proxy that is configured with sentinels but no shards.
 *
 *      SENTINEL RECORD to each sentinel ─► newer version? ─► publisher, and a file for the next start
 *
 * A record holds only what a majority of the sentinels agreed on, so the newest one from any of
 * them can be trusted. Each group that has slots becomes a shard of the same name. If no slots are assigned,
 * the oldest group gets all of them.
 *
 * The proxy stays with one deployment. It leaves that of its map file only at start, if most of its
 * configured sentinels report the same new one, and the servers of the stored map are members of it. */
#ifndef TORC_PROXY_DEPLOYMENT_H
#define TORC_PROXY_DEPLOYMENT_H

#include "proxy/servers/servers.h"

struct deployment;

/* First thread only. Starts from the record saved in the `sentinels-map` file. */
struct deployment *deployment_create(struct servers *s);
void deployment_destroy(struct deployment **d);
bool deployment_drained(const struct deployment *d);
/* True if the current options name sentinels and no shards. */
bool deployment_wanted(const struct deployment *d);
void deployment_lend_file(struct deployment *d, bool is_lent); /* see map_file_lend */
/* Asks one sentinel for its record. `position` is its place in the option `sentinels`, from 1, or 0 if only
 * the record names it. */
void deployment_ask(struct deployment *d, struct backend *b, unsigned position);
uint64_t deployment_version(const struct deployment *d); /* of the latest record, or 0 */
/* The time between two polls that keeps their traffic the same for a record of any size. */
int64_t deployment_poll_us(const struct deployment *d);
/* Appends ",host:port" for each sentinel in the record, since sentinels can move or be replaced. */
void deployment_add_sentinels(const struct deployment *d, struct buf *list);

#endif
