/* The fields of INFO that the proxy counts itself, and MEMORY STATS. Those about clients have Redis's names.
 * Those about the proxy's own memory and CPU time begin with proxy_. */
#ifndef TORC_PROXY_PROCESS_INFO_H
#define TORC_PROXY_PROCESS_INFO_H

#include "proxy/commands/core/call.h"
#include "proxy/commands/stats/metrics.h"
#include "proxy/commands/stats/shard_info.h"

/* `t` has the totals of all threads, and `thread` is the calling thread. */
void process_info_server(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_clients(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_memory(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_stats(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_replication(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_cpu(const struct thread *thread, const struct metrics_totals *t, struct buf *out);

/* Adds the proxy's share to the sums over the shards. */
void process_info_add_share(const struct metrics_totals *t, struct shard_info *shards);

/* MEMORY STATS. Queues its own reply. */
void process_memory_stats(struct local_call *call);

#endif
