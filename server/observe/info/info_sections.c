/* INFO's sections of the process as a whole. A field is constant only if what it counts does not exist here:
 * forks, modules, I/O threads, resized reply buffers. */
#include "server/observe/info/info_sections.h"
#include "common/base/crc.h"
#include "common/base/num.h"
#include "common/commands/builtin_modules.h"
#include "common/health/safeguards.h"
#include "common/net/tls.h"
#include "common/service/process.h"
#include "server/cluster/cluster.h"
#include "server/keyspace/background/compactor.h"
#include "server/keyspace/background/evict.h"
#include "server/keyspace/background/expire.h"
#include "server/keyspace/database.h"
#include "server/keyspace/reaper.h"
#include "server/keyspace/request/watch.h"
#include "server/memory/budget/budget.h"
#include "server/net/net.h"
#include "server/observe/info/memory_report.h"
#include "server/observe/process/process_options.h"
#include "server/script/scripts.h"
#include "server/types/hash/hash_template.h"

#define LINE(out, ...) buf_printf(out, __VA_ARGS__)

static void put_u64(struct buf *out, const char *name, uint64_t value) {
    size_t len = strlen(name);
    buf_reserve(out, len + NUM_INT64_CHARS_MAX + sizeof(":\r\n"));
    char *at = mempcpy(out->ptr + out->len, name, len);
    *at++ = ':';
    at += num_format_uint64(at, value);
    *at++ = '\r';
    *at++ = '\n';
    out->len = (size_t)(at - out->ptr);
}

static void put_human(struct buf *out, const char *name, uint64_t bytes) {
    char text[32];
    num_format_memory_human(text, bytes);
    LINE(out, "%s:%llu\r\n%s_human:%s\r\n", name, (unsigned long long)bytes, name, text);
}

static void put_option(struct buf *out, struct system *sys, const char *field, const char *option) {
    LINE(out, "%s:", field);
    conf_print(sys->conf, option, out);
    buf_append_str(out, "\r\n");
}

/* --- server --- */

static void write_server(struct buf *out, void *module) {
    struct system *sys = module;
    process_write_info(out,
                       &(struct process_facts){.io = sys->io,
                                               .mode = sys->keyspace->conf.slotted ? "cluster" : "standalone",
                                               .run_id = sys->run_id,
                                               .supervisor = supervisor_name(&sys->options->supervisor),
                                               .executable = sys->executable,
                                               .config_file = conf_file(sys->conf),
                                               .port = net_port(sys->net),
                                               .started_us = sys->started_us});
    LINE(out, "monotonic_clock:POSIX clock_gettime\r\nio_engine_reason:%s\r\n", io_engine_reason(sys->io));
    LINE(out, "atomicvar_api:c11-builtin\r\ngcc_version:%d.%d.%d\r\n", __GNUC__, __GNUC_MINOR__,
         __GNUC_PATCHLEVEL__);
    put_option(out, sys, "hz", "hz");
    put_option(out, sys, "configured_hz", "hz");
    LINE(out, "lru_clock:%u\r\n", sys->keyspace->access_clock);
    if (shutdown_drain_active(&sys->drain))
        LINE(out, "shutdown_in_milliseconds:%lld\r\n",
             (long long)(sys->drain.until_us - io_now_us(sys->io)) / 1000);
    LINE(out, "io_threads_active:0\r\n");
    put_option(out, sys, "availability_zone", "availability-zone");
    put_option(out, sys, "site", "site");
}

static void write_tls(struct buf *out, void *module) {
    static const char *const roles[IO_TLS_ROLES] = {"server", "client", "ca"};
    const struct system *sys = module;
    const struct io_tls_context *context = sys->tls->context;
    for (enum io_tls_role role = 0; role < IO_TLS_ROLES; role++) {
        const struct io_tls_certificate *c = context ? io_tls_context_certificate(context, role) : NULL;
        bool exists = c && c->serial[0];
        int64_t left_s = exists ? c->expires_s - io_wall_us(sys->io) / 1000000 : 0;
        LINE(out, "tls_%s_cert_serial:%s\r\n", roles[role], exists ? c->serial : "none");
        LINE(out, "tls_%s_cert_expires_in_seconds:%lld\r\n", roles[role], left_s > 0 ? (long long)left_s : 0);
    }
}

/* --- clients --- */

static const char *pause_reason(const struct system *sys) {
    if (!exec_is_paused(sys->exec)) return "none";
    if (shutdown_drain_active(&sys->drain)) return "shutdown_in_progress";
    return sys->repl->failover.state != FAILOVER_NONE ? "failover_in_progress" : "client_pause";
}

static void write_clients(struct buf *out, void *module) {
    const struct system *sys = module;
    put_u64(out, "cluster_connections", cluster_link_count(sys->cluster));
    LINE(out, "paused_reason:%s\r\n", pause_reason(sys));
}

/* --- memory --- */

static void write_scripts(struct buf *out, const struct scripts *scripts) {
    struct scripts_memory m;
    scripts_memory(scripts, &m);
    put_human(out, "used_memory_lua", m.eval_vm);
    put_u64(out, "used_memory_vm_eval", m.eval_vm);
    put_u64(out, "used_memory_scripts_eval", m.eval_scripts);
    put_u64(out, "number_of_cached_scripts", m.eval_count);
    put_u64(out, "number_of_functions", m.function_count);
    put_u64(out, "number_of_libraries", m.library_count);
    put_u64(out, "used_memory_vm_functions", m.function_vm);
    put_human(out, "used_memory_vm_total", m.eval_vm + m.function_vm);
    put_u64(out, "used_memory_functions", m.function_libraries);
    put_human(out, "used_memory_scripts", m.eval_scripts + m.function_libraries);
}

static void write_engines(struct buf *out, void *module) {
    struct scripts_memory m;
    scripts_memory(((struct system *)module)->scripts, &m);
    unsigned long long used = m.eval_vm + m.function_vm, overhead = m.eval_scripts + m.function_libraries;
    LINE(out, "engines_count:1\r\nengines_total_used_memory:%llu\r\nengines_total_memory_overhead:%llu\r\n",
         used, overhead);
    LINE(out, "engine_0:name=LUA,module=built-in,used_memory=%llu,memory_overhead=%llu\r\n", used, overhead);
}

static void write_memory(struct buf *out, void *module) {
    struct system *sys = module;
    struct keyspace *ks = sys->keyspace;
    struct memory_report r;
    memory_report(sys, &r);

    put_human(out, "used_memory", r.used);
    put_human(out, "used_memory_rss", r.rss);
    put_human(out, "used_memory_peak", r.peak);
    put_u64(out, "used_memory_peak_time", (uint64_t)sys->peak_time_s);
    LINE(out, "used_memory_peak_perc:%.2f%%\r\n", r.peak_percent);
    put_u64(out, "used_memory_overhead", r.overhead);
    put_u64(out, "used_memory_startup", r.startup);
    put_u64(out, "used_memory_dataset", r.dataset);
    LINE(out, "used_memory_dataset_perc:%.2f%%\r\n", r.dataset_percent);
    put_u64(out, "allocator_allocated", r.heap.allocated);
    put_u64(out, "allocator_active", r.heap.active);
    put_u64(out, "allocator_resident", r.heap.resident);
    put_u64(out, "allocator_muzzy", r.heap.muzzy);
    put_human(out, "total_system_memory", r.machine);
    write_scripts(out, sys->scripts);
    put_u64(out, "used_memory_hash_templates", hash_templates_bytes(ks->hash_templates));
    put_human(out, "maxmemory", ks->conf.maxmemory);
    put_option(out, sys, "maxmemory_policy", "maxmemory-policy");
    put_u64(out, "maxmemory_fits", memory_watch_fits(&sys->memory_watch));
    put_human(out, "container_memory_limit", memory_watch_container_bytes(&sys->memory_watch));
    LINE(out, "allocator_frag_ratio:%.2f\r\nallocator_frag_bytes:%lld\r\n", r.frag_ratio,
         (long long)r.frag_bytes);
    LINE(out, "allocator_rss_ratio:%.2f\r\nallocator_rss_bytes:%lld\r\n", r.rss_ratio,
         (long long)r.rss_bytes);
    LINE(out, "rss_overhead_ratio:%.2f\r\nrss_overhead_bytes:%lld\r\n", r.rss_overhead_ratio,
         (long long)r.rss_overhead_bytes);
    LINE(out, "mem_fragmentation_ratio:%.2f\r\nmem_fragmentation_bytes:%lld\r\n", r.fragmentation,
         (long long)r.fragmentation_bytes);
    put_u64(out, "mem_not_counted_for_evict", budget_uncounted_bytes(ks->budget));
    put_u64(out, "working_memory_bytes", ks->working.bytes + ks->replies.booked_bytes);
    put_u64(out, "working_memory_peak_bytes", ks->working.peak_bytes);
    put_u64(out, "working_memory_refusals", ks->working.refusals);
    put_u64(out, "mem_clients_slaves", r.clients_replicas);
    put_u64(out, "mem_clients_normal", r.clients_normal);
    put_u64(out, "mem_cluster_links", r.cluster_links);
    put_u64(out, "mem_replica_full_sync_buffer", r.sync_buffer);
    put_u64(out, "mem_replicas_repl_buffer", r.sync_buffer);
    LINE(out, "mem_allocator:%s\r\n", mem_allocator_name());
    LINE(out, "mem_overhead_db_hashtable_rehashing:0\r\n"); /* a table grows in place */
    put_u64(out, "active_defrag_running", (uint64_t)sys->compactor->effort);
    put_u64(out, "lazyfree_pending_objects", reaper_pending(ks->reaper));
    put_u64(out, "lazyfreed_objects", reaper_freed(ks->reaper) - sys->freed_at_reset);
}

/* --- what sentinels and torc-ctl compare between servers --- */

static void write_safeguards(struct buf *out, void *module) {
    struct system *sys = module;
    struct buf value = {0};
    put_u64(out, safeguard_specs[SAFEGUARD_LIBRARIES].field, sys->persist->functions.digest);
    for (enum safeguard i = SAFEGUARD_FIRST_OPTION; i < SAFEGUARD_COUNT; i++) {
        const struct safeguard_spec *spec = &safeguard_specs[i];
        buf_clear(&value);
        conf_print(sys->conf, spec->name, &value);
        if (spec->is_digest)
            put_u64(out, spec->field, value.len ? (uint32_t)crc64(0, value.ptr, value.len) : 0);
        else
            LINE(out, "%s:%s\r\n", spec->field, buf_cstr(&value));
    }
    int promised = PROMISE_REPLICAS_MAX;
    while (promised && !(exec_durability(sys->exec)->index.lines >> promise_replicas(promised) & 1))
        promised--;
    put_u64(out, "promise_replicas_max", (uint64_t)promised);
    buf_deinit(&value);
}

/* --- modules: there are none --- */

static void write_modules_forks(struct buf *out, void *module) {
    LINE(out, "module_fork_in_progress:0\r\nmodule_fork_last_cow_size:0\r\n");
    LINE(out, "slot_migration_fork_in_progress:0\r\n");
}

/* --- stats --- */

static void write_stats(struct buf *out, void *module) {
    struct system *sys = module;
    const struct exec_stats *exec = exec_stats(sys->exec);
    put_u64(out, "total_commands_processed", exec->commands);
    put_u64(out, "instantaneous_ops_per_sec", rate_per_s(&sys->ops_rate));
}

static size_t count_blessed(const struct keyspace *ks) {
    size_t count = 0;
    for (int i = 0; i < ks->databases_end; i++)
        if (ks->databases[i]) count += database_blessed(ks->databases[i]);
    return count;
}

static void write_compaction(struct buf *out, const struct compactor *compactor) {
    struct compactor_stats st = compactor_stats(compactor);
    put_u64(out, "active_defrag_hits", st.hits);
    put_u64(out, "active_defrag_misses", st.misses);
    put_u64(out, "active_defrag_key_hits", st.key_hits);
    put_u64(out, "active_defrag_key_misses", st.key_misses);
    put_u64(out, "total_active_defrag_time", st.total_ms);
    put_u64(out, "current_active_defrag_time", st.current_ms);
}

static void write_stats_data(struct buf *out, void *module) {
    struct system *sys = module;
    const struct keyspace_stats *st = &sys->keyspace->stats;
    const struct exec_stats *exec = exec_stats(sys->exec);
    LINE(out, "instantaneous_input_repl_kbps:%.2f\r\ninstantaneous_output_repl_kbps:%.2f\r\n",
         (double)rate_per_s(&sys->repl_input_rate) / 1024, (double)rate_per_s(&sys->repl_output_rate) / 1024);
    put_u64(out, "expired_subkeys", st->expired_subkeys);
    put_u64(out, "expired_subkeys_active", st->expired_subkeys_active);
    put_u64(out, "expired_fields", st->expired_subkeys);
    put_u64(out, "expired_keys", st->expired_keys);
    put_u64(out, "expired_keys_active", st->expired_keys_active);
    LINE(out, "expired_stale_perc:%.2f\r\n", expire_stale_percent(sys->keyspace, EXPIRING_KEYS));
    LINE(out, "expired_keys_with_volatile_items_stale_perc:%.2f\r\n",
         expire_stale_percent(sys->keyspace, EXPIRING_FIELDS));
    put_u64(out, "expired_time_cap_reached_count", st->expire_capped);
    put_u64(out, "expire_cycle_cpu_milliseconds", st->expire_cycle_us / 1000);
    put_u64(out, "evicted_keys", st->evicted_keys);
    put_u64(out, "blessed_keys", count_blessed(sys->keyspace));
    struct scripts_memory scripts;
    scripts_memory(sys->scripts, &scripts);
    put_u64(out, "evicted_scripts", scripts.evicted);
    int64_t exceeded_ms = evict_exceeded_ms(sys->keyspace);
    LINE(out, "total_eviction_exceeded_time:%lld\r\ncurrent_eviction_exceeded_time:%lld\r\n",
         (long long)(st->exceeded_ms + exceeded_ms), (long long)exceeded_ms);
    put_u64(out, "keyspace_hits", st->hits);
    put_u64(out, "keyspace_misses", st->misses);
    struct template_totals shared = hash_templates_totals(sys->keyspace->hash_templates);
    put_u64(out, "hash_templates", shared.templates);
    put_u64(out, "hash_template_keys", shared.hashes);
    put_u64(out, "own_requests", st->own_requests);
    LINE(out, "latest_fork_usec:0\r\ntotal_forks:0\r\n");
    put_u64(out, "slave_expires_tracked_keys", sys->repl->local_keys.keys.count);
    write_compaction(out, sys->compactor);
    put_u64(out, "unexpected_error_replies", sys->repl->apply.errors - sys->repl_errors_at_reset);
    put_u64(out, "total_error_replies", exec->error_replies);
    LINE(out, "reply_buffer_shrinks:0\r\nreply_buffer_expands:0\r\n");
    LINE(out, "io_threaded_reads_processed:0\r\nio_threaded_writes_processed:0\r\n");
    LINE(out, "io_threaded_total_prefetch_batches:0\r\nio_threaded_total_prefetch_entries:0\r\n");
    LINE(out,
         "io_threaded_freed_objects:0\r\nio_threaded_accept_processed:0\r\nio_threaded_poll_processed:0\r\n");
    put_u64(out, "watching_keys", watch_key_count(sys->keyspace));
}

/* --- cpu --- */

static void write_cpu(struct buf *out, void *module) {
    process_write_cpu(out, true);
}

static void write_modules(struct buf *out, void *module) {
    builtin_modules_info(out);
}

/* --- keyspace --- */

static void write_keyspace(struct buf *out, void *module) {
    struct system *sys = module;
    struct keyspace *ks = sys->keyspace;
    for (int i = 0; i < ks->conf.databases; i++) {
        struct database *db = ks->databases[i];
        if (db == NULL || database_count(db) == 0) continue;
        LINE(out, "db%d:keys=%zu,expires=%zu,avg_ttl=%lld,subexpiry=%zu\r\n", i, database_count(db),
             database_expiring(db), (long long)database_avg_ttl(db, ks->now_ms),
             database_fields_expiring(db));
    }
}

/* The longest chain of buckets behind one bucket, seen in any table in use since it was made. */
static void write_chain(struct buf *out, void *module) {
    put_u64(out, "keyspace_chain_max", memory_recent_tables(module)->chain_max);
}

static void register_info(void *sys, struct info_registry *registry) {
    static const struct info_section sections[] = {
        {"server", "Server", INFO_DEFAULT, INFO_RANK_SERVER, write_server},
        {"tls", "TLS", INFO_ALL, INFO_RANK_SERVER + 90, write_tls},
        {"clients", "Clients", INFO_DEFAULT, INFO_RANK_CLIENTS + 10, write_clients},
        {"memory", "Memory", INFO_DEFAULT, INFO_RANK_MEMORY, write_memory},
        {"persistence", "Persistence", INFO_DEFAULT, INFO_RANK_PERSISTENCE + 1, write_modules_forks},
        {"persistence", "Persistence", INFO_DEFAULT, INFO_RANK_PERSISTENCE + 60, write_safeguards},
        {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 10, write_stats},
        {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 40, write_stats_data},
        {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS + 60, write_chain},
        {"cpu", "CPU", INFO_DEFAULT, INFO_RANK_CPU, write_cpu},
        {"modules", "Modules", INFO_DEFAULT, INFO_RANK_MODULES, write_modules},
        {"scriptingengines", "Scripting Engines", INFO_EVERYTHING, INFO_RANK_CLUSTER + 80, write_engines},
        {"keyspace", "Keyspace", INFO_DEFAULT, INFO_RANK_KEYSPACE, write_keyspace},
    };
    for (size_t i = 0; i < sizeof(sections) / sizeof(sections[0]); i++)
        info_register(registry, &sections[i], sys);
}

const struct module info_sections_module = {.info = register_info};
