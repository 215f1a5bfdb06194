/* Formats totals that metrics_collect has summed over all threads. Only memory and CPU figures are read
 * here, from the allocator and the kernel. */
#include "proxy/commands/stats/process_info.h"
#include "common/base/num.h"
#include "common/resp/resp_pairs.h"
#include "common/service/process.h"
#include "proxy/clients/deferred.h"
#include "proxy/core/resources.h"
#include "proxy/features/pubsub/subscriber_counts.h"
#include <math.h>
#include <sys/resource.h>

static void put(struct buf *out, const char *name, uint64_t value) {
    buf_printf(out, "%s:%llu\r\n", name, (unsigned long long)value);
}

static void put_human(struct buf *out, const char *name, uint64_t bytes) {
    char text[32];
    num_format_memory_human(text, bytes);
    put(out, name, bytes);
    buf_printf(out, "%s_human:%s\r\n", name, text);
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
    buf_printf(out, "torc_role:proxy\r\nthreads:%d\r\n", t->conf->threads);
}

void process_info_clients(const struct thread *t, const struct metrics_totals *totals, struct buf *out) {
    const struct servers *servers = t->members[CREW_SERVERS];
    put(out, "connected_clients", totals->clients);
    put(out, "cluster_connections", 0);
    put(out, "shared_memory_connections", totals->shared_memory_connections);
    put(out, "maxclients", resources_clients_max(t, servers->map));
    put(out, "blocked_clients", totals->blocked);
    put(out, "tracking_clients", totals->tracking.clients);
    put(out, "pubsub_clients", totals->subscribers);
    put(out, "monitor_clients", totals->monitors);
    put(out, "watching_clients", totals->watchers);
    for (unsigned i = 0; i < WAITS_REASONS; i++)
        if (totals->waits[i])
            buf_printf(out, "waiting_for_%s:clients=%zu\r\n", waits_names[i], totals->waits[i]);
    put(out, "client_recent_max_input_buffer", totals->input_bytes_max);
    put(out, "client_recent_max_output_buffer", totals->output_bytes_max);
    const struct clients *clients = t->members[CREW_CLIENTS];
    int64_t pause_us = num_clamp(clients->paused_until_us - io_now_us(t->io), 0, INT64_MAX);
    const char *actions = clients->pauses_all ? "all" : "write";
    buf_printf(out, "paused_reason:%s\r\npaused_actions:%s\r\n", pause_us ? "client_pause" : "none",
               pause_us ? actions : "none");
    put(out, "paused_timeout_milliseconds", (uint64_t)pause_us / 1000);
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
                {"total_commands_processed", call_stats_total_calls(totals->calls)},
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
                {"client_query_buffer_limit_disconnections", st->oversized},
                {"total_error_replies", totals->calls->error_replies},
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
                {"pubsub_channels", subscriber_counts_names(subscriber_counts, 'c')},
                {"pubsub_patterns", subscriber_counts_names(subscriber_counts, 'p')},
                {"pubsubshard_channels", subscriber_counts_names(subscriber_counts, 's')},
                {"tracking_total_keys", totals->tracking.keys},
                {"tracking_total_items", totals->tracking.items},
                {"tracking_total_prefixes", totals->tracking.prefixes}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++)
        put(out, rows[i].name, rows[i].value);
    buf_printf(out, "instantaneous_input_kbps:%.2f\r\ninstantaneous_output_kbps:%.2f\r\n",
               (double)pace->bytes_in / 1024, (double)pace->bytes_out / 1024);
}

/* The proxy presents itself as a primary without replicas, as it does in ROLE. */
void process_info_replication(const struct thread *t, const struct metrics_totals *totals, struct buf *out) {
    buf_printf(out, "role:master\r\nconnected_slaves:0\r\nmaster_failover_state:no-failover\r\n");
    buf_printf(out, "master_replid:%s\r\nmaster_replid2:%040d\r\n", t->crew->run_id, 0);
    buf_printf(out, "master_repl_offset:0\r\nsecond_repl_offset:-1\r\nrepl_backlog_active:0\r\n");
    buf_printf(out, "repl_backlog_size:0\r\nrepl_backlog_first_byte_offset:0\r\nrepl_backlog_histlen:0\r\n");
}

void process_info_cpu(const struct thread *t, const struct metrics_totals *totals, struct buf *out) {
    struct rusage use = {0};
    getrusage(RUSAGE_SELF, &use);
    buf_printf(out, "proxy_used_cpu_sys:%ld.%06ld\r\n", (long)use.ru_stime.tv_sec,
               (long)use.ru_stime.tv_usec);
    buf_printf(out, "proxy_used_cpu_user:%ld.%06ld\r\n", (long)use.ru_utime.tv_sec,
               (long)use.ru_utime.tv_usec);
}

/* The proxy's memory is no part of used_memory, which programs compare with maxmemory. */
void process_info_add_share(const struct metrics_totals *t, struct shard_info *shards) {
    struct buf lines = {0};
    put(&lines, "clients_in_timeout_table", t->timed_waiters);
    put(&lines, "total_blocking_keys", t->awaited_keys);
    put(&lines, "mem_clients_normal", t->client_bytes);
    process_write_cpu(&lines, false);
    shard_info_add_own(shards, buf_slice(&lines));
    buf_deinit(&lines);
}

/* --- memory --- */

void process_info_memory(const struct thread *thread, const struct metrics_totals *t, struct buf *out) {
    struct mem_allocator_stats heap;
    mem_allocator_stats(&heap);
    put_human(out, "proxy_used_memory", heap.allocated);
    put_human(out, "proxy_used_memory_rss", process_resident_bytes());
    put_human(out, "proxy_used_memory_peak", heap.allocated > t->pace.peak ? heap.allocated : t->pace.peak);
    put(out, "proxy_used_memory_startup", t->pace.startup);
    put(out, "proxy_working_memory_bytes", t->working_bytes);
    put(out, "proxy_working_memory_peak_bytes", t->working_peak_bytes);
    put(out, "proxy_working_memory_refusals", t->working_refusals);
    put(out, "proxy_mem_clients_normal", t->client_bytes);
    put(out, "proxy_allocator_active", heap.active);
    put(out, "proxy_allocator_resident", heap.resident);
}

static void write_memory_stats(const struct shard_info *shards, struct resp_writer *reply) {
    static const struct {
        const char *name, *field; /* of INFO */
        bool is_fraction;
    } rows[] = {
        {"peak.allocated", "used_memory_peak", false},
        {"total.allocated", "used_memory", false},
        {"startup.allocated", "used_memory_startup", false},
        {"replication.backlog", "mem_replication_backlog", false},
        {"clients.slaves", "mem_clients_slaves", false},
        {"clients.normal", "mem_clients_normal", false},
        {"cluster.links", "mem_cluster_links", false},
        {"aof.buffer", "mem_aof_buffer", false},
        {"lua.caches", "used_memory_scripts_eval", false},
        {"functions.caches", "used_memory_functions", false},
        {"hash.templates", "used_memory_hash_templates", false},
        {"overhead.total", "used_memory_overhead", false},
        {"dataset.bytes", "used_memory_dataset", false},
        {"dataset.percentage", "used_memory_dataset_perc", true},
        {"peak.percentage", "used_memory_peak_perc", true},
        {"allocator.allocated", "allocator_allocated", false},
        {"allocator.active", "allocator_active", false},
        {"allocator.resident", "allocator_resident", false},
        {"allocator-fragmentation.ratio", "allocator_frag_ratio", true},
        {"allocator-fragmentation.bytes", "allocator_frag_bytes", false},
        {"allocator-rss.ratio", "allocator_rss_ratio", true},
        {"allocator-rss.bytes", "allocator_rss_bytes", false},
        {"rss-overhead.ratio", "rss_overhead_ratio", true},
        {"rss-overhead.bytes", "rss_overhead_bytes", false},
        {"fragmentation", "mem_fragmentation_ratio", true},
        {"fragmentation.bytes", "mem_fragmentation_bytes", false},
    };
    resp_map(reply, sizeof(rows) / sizeof(rows[0]) + 2);
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        double number = shard_info_number(shards, rows[i].field);
        resp_bulk_cstr(reply, rows[i].name);
        if (rows[i].is_fraction)
            resp_double(reply, number);
        else
            resp_int(reply, llround(number));
    }
    double keys = shard_info_keys(shards), bytes = shard_info_number(shards, "used_memory") -
                                                   shard_info_number(shards, "used_memory_startup");
    resp_pair_int(reply, "keys.count", llround(keys));
    resp_pair_int(reply, "keys.bytes-per-key", keys > 0 && bytes > 0 ? llround(bytes / keys) : 0);
}

struct memory_stats {
    struct thread *thread;
    struct request *whole;
    struct shard_info *shards; /* owned */
};

static void memory_stats_ready(struct metrics_totals *t) {
    struct memory_stats *stats = t->owner;
    process_info_add_share(t, stats->shards);
    write_memory_stats(stats->shards, deferred_begin(stats->thread, stats->whole));
    deferred_end(stats->thread, stats->whole);
    deferred_finish(stats->thread, stats->whole);
    shard_info_destroy(&stats->shards);
    mem_free(stats);
    metrics_totals_free(&t);
}

static void on_shards(void *owner, struct shard_info *shards) {
    struct memory_stats *stats = owner;
    stats->shards = shards;
    metrics_collect(stats->thread, false, memory_stats_ready, stats);
}

void process_memory_stats(struct local_call *call) {
    struct memory_stats *stats = mem_alloc(sizeof(*stats));
    *stats = (struct memory_stats){call->client->thread, deferred_create(call->client, call->spec), NULL};
    shard_info_collect(stats->whole, (struct slice[]){SLICE("memory"), SLICE("keyspace")}, 2, on_shards,
                       stats);
}
