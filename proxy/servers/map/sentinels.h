/* Follows Redis Sentinel to learn the primary and replicas of each group that the map names.
 *
 *      once a second, and on every +switch-master:
 *      each sentinel ─► SENTINEL MASTER, SENTINEL REPLICAS ─► report with the highest config-epoch ─► publisher
 *
 * A sentinel that was partitioned may report stale state, so the highest epoch wins. A lower epoch than
 * the known one is accepted only if more than half of all sentinels report it, which means that their
 * state was reset. */
#ifndef TORC_PROXY_SENTINELS_H
#define TORC_PROXY_SENTINELS_H

#include "proxy/servers/servers.h"

struct sentinels;

/* First thread only. The list of sentinels follows the option `sentinels`, also when that changes. */
struct sentinels *sentinels_create(struct servers *s);
void sentinels_tend(struct sentinels *all, int64_t now_us); /* called from the timer; `all` may be NULL */
/* Sends SENTINEL CROSSINGS to every sentinel (crossings.h). `all` may be NULL. */
void sentinels_report(struct sentinels *all, struct slice crossings);
void sentinels_close(struct sentinels *all);
bool sentinels_drained(const struct sentinels *all); /* true for NULL */
void sentinels_destroy(struct sentinels **all);
/* Leaves the `sentinels-map` file to a successor, or takes it back. */
void sentinels_lend_file(struct sentinels *all, bool is_lent);

#endif
