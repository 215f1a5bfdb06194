/* The INFO sections about the process, and MEMORY STATS. They use Redis's field names, because clients and
 * monitoring agents look for those. Features that the proxy lacks are reported as zero or off. */
#ifndef TORC_PROXY_PROCESS_INFO_H
#define TORC_PROXY_PROCESS_INFO_H

#include "proxy/commands/core/call.h"
#include "proxy/commands/stats/metrics.h"

/* `t` has the totals of all threads, and `thread` is the calling thread. */
void process_info_server(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_clients(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_memory(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_stats(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_replication(const struct thread *thread, const struct metrics_totals *t, struct buf *out);
void process_info_cpu(const struct thread *thread, const struct metrics_totals *t, struct buf *out);

/* MEMORY STATS. Queues its own reply. */
void process_memory_stats(struct local_call *call);

#endif
