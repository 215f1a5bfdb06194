/* What memory is used for, added up once for INFO memory, MEMORY STATS and MEMORY DOCTOR. */
#ifndef TORC_OBSERVE_MEMORY_REPORT_H
#define TORC_OBSERVE_MEMORY_REPORT_H

#include "common/base/mem.h"
#include "server/observe/info/system.h"

struct memory_report {
    uint64_t used, peak, startup, rss;
    uint64_t machine; /* all its memory */
    uint64_t clients_normal, clients_replicas;
    uint64_t backlog;     /* the replication stream in memory, with what waits for slow replicas */
    uint64_t sync_buffer; /* the stream that waits for the end of a full sync */
    uint64_t cluster_links, aof_buffer, snapshot_buffers;
    uint64_t scripts;  /* their texts; the Lua states are outside of `used` */
    uint64_t tables;   /* of all databases */
    uint64_t overhead; /* startup and all from the clients to the tables, and a slot move's buffers */
    uint64_t dataset;
    uint64_t keys;
    double dataset_percent, peak_percent;
    struct mem_allocator_stats heap;
    /* Ratios are 1 and bytes 0 where nothing can be compared. */
    double frag_ratio, rss_ratio, rss_overhead_ratio, fragmentation;
    int64_t frag_bytes, rss_bytes, rss_overhead_bytes, fragmentation_bytes;
};

void memory_report(struct system *sys, struct memory_report *out);

/* Bytes of a database's tables, of its index of deadlines, and of what it needs to find a slot's table. */
struct tables_bytes {
    size_t buckets, deadlines;
    uint32_t chain_max;
};
struct tables_bytes memory_tables_bytes(const struct database *db);
size_t memory_slots_bytes(const struct database *db);

/* With slots, the result may be a second old while the numbers of keys and deadlines are nearly the same. */
const struct tables_sample *memory_recent_tables(struct system *sys);

/* The report of MEMORY DOCTOR. */
void memory_doctor(struct system *sys, struct buf *out);

#endif
