/* Formats totals that metrics_collect has summed over all threads. Only memory and CPU figures are read
 * here, from the allocator and the kernel. */
#include "proxy/commands/stats/process_info.h"
#include "common/base/num.h"
#include "common/service/process.h"
#include "proxy/clients/deferred.h"
#include "proxy/clients/pubsub/subscriber_counts.h"
#include "proxy/commands/fanout/gather.h"
#include "proxy/commands/stats/shard_info.h"
#include <unistd.h>

#define LINE(out, ...) buf_printf(out, __VA_ARGS__)

static void put(struct buf *out, const char *name, uint64_t value) {
    LINE(out, "%s:%llu\r\n", name, (unsigned long long)value);
}

static void put_human(struct buf *out, const char *name, uint64_t bytes) {
    char text[32];
    num_format_memory_human(text, bytes);
    put(out, name, bytes);
    LINE(out, "%s_human:%s\r\n", name, text);
}

void process_info_server(const struct thread *t, const struct metrics_totals *totals, struct buf *out) {
    const struct crew *crew = t->crew;
    process_write_info(out, &(struct process_facts){.io = t->io,
                                                    .mode = "standalone",
                                                    .run_id = crew->run_id,
                                                    .supervisor = supervisor_name(&t->conf->supervisor),
                                                    .executable = crew->program,
                                                    .config_file = crew->config_file,
                                                    .port = t->conf->port,
                                                    .started_us = t->started_us});
    LINE(out, "torc_role:proxy\r\nthreads:%d\r\n", t->conf->threads);
}

void process_info_clients(const struct thread *t, const struct metrics_totals *totals, struct buf *out) {
    put(out, "connected_clients", totals->clients);
    put(out, "cluster_connections", 0);
    put(out, "maxclients", (uint64_t)t->conf->maxclients);
    put(out, "blocked_clients", totals->blocked);
    put(out, "tracking_clients", totals->tracking.clients);
    put(out, "pubsub_clients", totals->subscribers);
    put(out, "monitor_clients", totals->monitors);
}

void process_info_stats(const struct thread *t, const struct metrics_totals *totals, struct buf *out) {
    const struct thread_stats *st = &totals->stats;
    const struct pace *pace = &totals->pace;
    const struct subscriber_counts *subscriber_counts =
        ((const struct clients *)t->members[CREW_CLIENTS])->subscriber_counts;
    const struct {
        const char *name;
        uint64_t value;
    } rows[] = {{"total_connections_received", st->connections},
                {"total_commands_processed", st->commands},
                {"instantaneous_ops_per_sec", pace->commands},
                {"total_net_input_bytes", st->bytes_in},
                {"total_net_output_bytes", st->bytes_out},
                {"rejected_connections", st->rejected},
                {"acl_access_denied_auth", st->denied_auth},
                {"acl_access_denied_cmd", st->denied_command},
                {"acl_access_denied_key", st->denied_key},
                {"acl_access_denied_channel", st->denied_channel},
                {"acl_access_denied_db", st->denied_database},
                {"client_output_buffer_limit_disconnections", st->unread},
                {"protocol_errors", st->protocol_errors},
                {"proxy_forwarded", st->forwarded},
                {"proxy_split", st->split},
                {"proxy_all_shards", st->everywhere},
                {"proxy_local", st->local},
                {"proxy_redirected", st->moved},
                {"proxy_detours", st->detours},
                {"proxy_timeouts", st->timeouts},
                {"proxy_refused_down", st->refused_down},
                {"proxy_copies_missed", st->copies_missed},
                {"proxy_given_back", st->given_back},
                {"proxy_replies_recovered", st->replies_recovered},
                {"proxy_writes_resent", st->writes_resent},
                {"sync_full", 0},
                {"sync_partial_ok", 0},
                {"sync_partial_err", 0},
                {"pubsub_channels", subscriber_counts_names(subscriber_counts, 'c')},
                {"pubsub_patterns", subscriber_counts_names(subscriber_counts, 'p')},
                {"pubsubshard_channels", subscriber_counts_names(subscriber_counts, 's')},
                {"tracking_total_keys", totals->tracking.keys},
                {"tracking_total_items", totals->tracking.items},
                {"tracking_total_prefixes", totals->tracking.prefixes}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        put(out, rows[i].name, rows[i].value);
    LINE(out, "instantaneous_input_kbps:%.2f\r\ninstantaneous_output_kbps:%.2f\r\n",
         (double)pace->bytes_in / 1024, (double)pace->bytes_out / 1024);
}

/* The proxy presents itself as a primary without replicas, as it does in ROLE. */
void process_info_replication(const struct thread *t, const struct metrics_totals *totals, struct buf *out) {
    LINE(out, "role:master\r\nconnected_slaves:0\r\nmaster_failover_state:no-failover\r\n");
    LINE(out, "master_replid:%s\r\nmaster_replid2:%040d\r\n", t->crew->run_id, 0);
    LINE(out, "master_repl_offset:0\r\nsecond_repl_offset:-1\r\nrepl_backlog_active:0\r\n");
    LINE(out, "repl_backlog_size:0\r\nrepl_backlog_first_byte_offset:0\r\nrepl_backlog_histlen:0\r\n");
}

void process_info_cpu(const struct thread *t, const struct metrics_totals *totals, struct buf *out) {
    process_write_cpu(out, false);
}

/* --- memory --- */

/* The proxy stores no data. Memory beyond startup and clients (`rest`) serves the connections to servers,
 * and is reported as the dataset. */
struct memory_use {
    struct mem_allocator_stats heap;
    uint64_t used, peak, startup, clients, overhead, rest, rss;
};

static struct memory_use use_of(const struct metrics_totals *t) {
    struct memory_use use = {
        .startup = t->pace.startup, .clients = t->client_bytes, .rss = process_resident_bytes()};
    mem_allocator_stats(&use.heap);
    use.used = use.heap.allocated;
    use.peak = use.used > t->pace.peak ? use.used : t->pace.peak;
    use.overhead = use.startup + use.clients;
    if (use.overhead > use.used) use.overhead = use.used;
    use.rest = use.used - use.overhead;
    return use;
}

static double ratio(uint64_t a, uint64_t b) {
    return b ? (double)a / (double)b : 1;
}

static double rest_percent(const struct memory_use *use) {
    return use->used > use->startup ? ratio(use->rest, use->used - use->startup) * 100 : 0;
}

void process_info_memory(const struct thread *thread, const struct metrics_totals *t, struct buf *out) {
    struct memory_use use = use_of(t);
    put_human(out, "used_memory", use.used);
    put_human(out, "used_memory_rss", use.rss);
    put_human(out, "used_memory_peak", use.peak);
    LINE(out, "used_memory_peak_perc:%.2f%%\r\n", ratio(use.used, use.peak) * 100);
    put(out, "used_memory_overhead", use.overhead);
    put(out, "used_memory_startup", use.startup);
    put(out, "used_memory_dataset", use.rest);
    LINE(out, "used_memory_dataset_perc:%.2f%%\r\n", rest_percent(&use));
    put(out, "allocator_allocated", use.heap.allocated);
    put(out, "allocator_active", use.heap.active);
    put(out, "allocator_resident", use.heap.resident);
    put_human(out, "total_system_memory",
              (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE));
    put_human(out, "used_memory_lua", 0);
    put_human(out, "used_memory_scripts", 0);
    LINE(out, "allocator_frag_ratio:%.2f\r\nallocator_rss_ratio:%.2f\r\n",
         ratio(use.heap.active, use.heap.allocated), ratio(use.heap.resident, use.heap.active));
    LINE(out, "mem_fragmentation_ratio:%.2f\r\nmem_fragmentation_bytes:%lld\r\n", ratio(use.rss, use.used),
         (long long)(use.rss - use.used));
    put(out, "mem_replication_backlog", 0);
    put(out, "mem_clients_slaves", 0);
    put(out, "mem_clients_normal", use.clients);
    put(out, "mem_aof_buffer", 0);
    LINE(out, "mem_allocator:%s\r\nactive_defrag_running:0\r\n", mem_allocator_name());
}

static void write_memory_stats(const struct metrics_totals *t, uint64_t keys, struct resp_writer *reply) {
    struct memory_use use = use_of(t);
    const struct mem_allocator_stats *heap = &use.heap;
    const struct {
        const char *name;
        int64_t value;
        double ratio; /* reported instead of `value` unless it is 0 */
    } rows[] = {{"peak.allocated", (int64_t)use.peak, 0},
                {"total.allocated", (int64_t)use.used, 0},
                {"startup.allocated", (int64_t)use.startup, 0},
                {"replication.backlog", 0, 0},
                {"clients.slaves", 0, 0},
                {"clients.normal", (int64_t)use.clients, 0},
                {"cluster.links", 0, 0},
                {"aof.buffer", 0, 0},
                {"lua.caches", 0, 0},
                {"functions.caches", 0, 0},
                {"overhead.total", (int64_t)use.overhead, 0},
                {"keys.count", (int64_t)keys, 0},
                {"keys.bytes-per-key", 0, 0},
                {"dataset.bytes", (int64_t)use.rest, 0},
                {"dataset.percentage", 0, rest_percent(&use)},
                {"peak.percentage", 0, ratio(use.used, use.peak) * 100},
                {"allocator.allocated", (int64_t)heap->allocated, 0},
                {"allocator.active", (int64_t)heap->active, 0},
                {"allocator.resident", (int64_t)heap->resident, 0},
                {"allocator-fragmentation.ratio", 0, ratio(heap->active, heap->allocated)},
                {"allocator-fragmentation.bytes", (int64_t)(heap->active - heap->allocated), 0},
                {"allocator-rss.ratio", 0, ratio(heap->resident, heap->active)},
                {"allocator-rss.bytes", (int64_t)(heap->resident - heap->active), 0},
                {"rss-overhead.ratio", 0, ratio(use.rss, heap->resident)},
                {"rss-overhead.bytes", (int64_t)(use.rss - heap->resident), 0},
                {"fragmentation", 0, ratio(use.rss, use.used)},
                {"fragmentation.bytes", (int64_t)(use.rss - use.used), 0}};
    resp_map(reply, sizeof(rows) / sizeof(rows[0]));
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        resp_bulk_cstr(reply, rows[i].name);
        if (rows[i].ratio != 0)
            resp_double(reply, rows[i].ratio);
        else
            resp_int(reply, rows[i].value);
    }
}

struct memory_stats {
    struct request *whole;
    uint64_t keys; /* of all shards */
};

static void memory_stats_ready(struct metrics_totals *t) {
    struct thread *thread = t->call.origin;
    struct memory_stats *stats = t->owner;
    write_memory_stats(t, stats->keys, deferred_begin(thread, stats->whole));
    deferred_end(thread, stats->whole);
    deferred_finish(thread, stats->whole);
    mem_free(stats);
    metrics_totals_free(&t);
}

static void collect_memory_stats(struct thread *thread, struct request *whole, uint64_t keys) {
    struct memory_stats *stats = mem_alloc(sizeof(*stats));
    *stats = (struct memory_stats){whole, keys};
    metrics_collect(thread, false, memory_stats_ready, stats);
}

static bool keys_counted(struct gather *g) {
    struct shard_info *info = shard_info_create((int)g->clients->thread->conf->databases);
    for (unsigned i = 0; i < g->part_count; i++)
        shard_info_add(info, buf_slice(&g->parts[i].reply));
    collect_memory_stats(g->clients->thread, g->whole, shard_info_keys(info));
    shard_info_destroy(&info);
    return false;
}

void process_memory_stats(struct local_call *call) {
    struct client *c = call->client;
    if (c->servers->map->shard_count)
        gather_all_shards(c, call->spec, SLICE("*2\r\n$4\r\nINFO\r\n$8\r\nkeyspace\r\n"), keys_counted, NULL);
    else
        collect_memory_stats(c->thread, deferred_create(c, call->spec), 0);
}
