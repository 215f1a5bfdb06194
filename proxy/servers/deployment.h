/* The whole map from Torc's sentinels: for a proxy whose configuration names them, and no shard.
 *
 *      SENTINEL RECORD, of each sentinel ─► a newer version? ─► publisher ─► the file, for the next start
 *
 * A record holds only what a majority of the sentinels agreed on, so the newest one that anybody tells is
 * true. Groups become shards by their names. Where no group owns slots, a single one gets all. */
#ifndef TORC_PROXY_DEPLOYMENT_H
#define TORC_PROXY_DEPLOYMENT_H

#include "proxy/servers/servers.h"

struct deployment;

/* Of the first thread. Begins with what the file `sentinels-map` has. */
struct deployment *deployment_create(struct servers *s);
void deployment_destroy(struct deployment **d);
bool deployment_drained(const struct deployment *d);
/* The options of now ask for it. */
bool deployment_wanted(const struct deployment *d);
/* Asks one sentinel: one that the options name, or one that only the record does. */
void deployment_ask(struct deployment *d, struct backend *b, bool configured);
/* Appends ",host:port" for each sentinel of the record: they move, and are replaced. */
void deployment_add_sentinels(const struct deployment *d, struct buf *list);

#endif
