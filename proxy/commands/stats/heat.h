/* Hot slots and hot keys. Each thread counts for itself, and reports add up all threads.
 *
 *      backend: each request and reply ─► counters of its slot       (slot_heat.h)
 *      dispatch: about one command in 128 ─► one of its keys         (hot_keys.h)
 *      INFO heat, CLUSTER SLOT-STATS, MEMORY HOTKEYS, Prometheus ◄── metrics_collect
 */
#ifndef TORC_PROXY_HEAT_H
#define TORC_PROXY_HEAT_H

#include "proxy/commands/core/call.h"
#include "proxy/commands/stats/metrics.h"

#define HEAT_TOP 10 /* how many slots and keys INFO and Prometheus list */

/* Samples this command, and picks at random how many commands pass until the next sample. */
void heat_sample(struct commands *c, int db, const struct command_spec *spec, const struct slice *argv,
                 int argc);

/* Write the INFO section and the Prometheus metrics. */
void heat_write_info(const struct servers *s, struct metrics_totals *t, bool names_keys, struct buf *out);
void heat_write_metrics(const struct servers *s, struct metrics_totals *t, struct buf *out);

/* CLUSTER SLOT-STATS and MEMORY HOTKEYS. Both queue their own reply. */
void heat_slot_stats(struct local_call *call);
void heat_hotkeys(struct local_call *call);

#endif
