/*      scrape ─► metrics_collect visits all threads ─► text ─► response
 *
 * Names are redis_exporter's where it has one for the same thing; what only a proxy has begins with
 * torc_proxy_. */
#include "proxy/exporter.h"
#include "commands/command_ids.h"
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/base/version.h"
#include "common/metrics/prometheus.h"
#include "proxy/commands/local/config.h"
#include "proxy/commands/stats/balance.h"
#include "proxy/commands/stats/figures.h"
#include "proxy/commands/stats/heat.h"
#include "proxy/commands/stats/metrics.h"
#include "proxy/core/resources.h"
#include "proxy/servers/health.h"
#include <sys/resource.h>

static void write_process(const struct thread *thread, const struct metrics_totals *t, struct buf *out) {
    struct mem_allocator_stats heap;
    struct rusage use;
    const struct thread_stats *s = &t->stats;
    mem_allocator_stats(&heap);
    getrusage(RUSAGE_SELF, &use);
    prometheus_head(out, "redis_instance_info", "gauge", "What this is.");
    buf_printf(out, "redis_instance_info{role=\"proxy\",redis_version=\"%s\",torc_version=\"%s\"} 1\n",
               version_announced(), TORC_VERSION);
    prometheus_single(out, "redis_uptime_in_seconds", "gauge", "Since the start.",
                      (double)(io_now_us(thread->io) - thread->started_us) / 1000000);
    prometheus_single(out, "redis_connected_clients", "gauge", "Clients.", (double)t->clients);
    prometheus_single(out, "redis_blocked_clients", "gauge", "Clients that wait for a blocking command.",
                      (double)t->blocked);
    prometheus_head(out, "torc_proxy_waiting_clients", "gauge",
                    "Clients with a request that waits for this reason.");
    for (unsigned i = 0; i < WAITS_REASONS; i++)
        buf_printf(out, "torc_proxy_waiting_clients{reason=\"%s\"} %zu\n", waits_names[i], t->waits[i]);
    const struct servers *servers = thread->members[CREW_SERVERS];
    double clients_max = (double)resources_clients_max(thread, servers->map);
    prometheus_single(out, "redis_config_maxclients", "gauge", "The limit of client connections.",
                      clients_max);
    prometheus_single(out, "redis_max_clients", "gauge", "The limit of client connections.", clients_max);
    prometheus_single(out, "redis_acl_access_denied_auth_total", "counter", "Logins that failed.",
                      (double)s->denied_auth);
    prometheus_single(out, "redis_connections_received_total", "counter", "Clients that came.",
                      (double)s->connections);
    prometheus_single(out, "redis_rejected_connections_total", "counter",
                      "Clients over maxclients, or refused by protected-mode.", (double)s->rejected);
    prometheus_single(out, "redis_client_output_buffer_limit_disconnections_total", "counter",
                      "Clients that were closed because they did not read.", (double)s->unread);
    prometheus_single(out, "redis_commands_processed_total", "counter", "Commands of clients.",
                      (double)s->commands);
    prometheus_single(out, "redis_net_input_bytes_total", "counter", "Bytes from clients.",
                      (double)s->bytes_in);
    prometheus_single(out, "redis_net_output_bytes_total", "counter", "Bytes to clients.",
                      (double)s->bytes_out);
    prometheus_single(out, "redis_memory_used_bytes", "gauge", "Memory that is allocated.",
                      (double)heap.allocated);
    prometheus_single(out, "redis_cpu_user_seconds_total", "counter", "CPU of the process in user mode.",
                      (double)use.ru_utime.tv_sec + (double)use.ru_utime.tv_usec / 1e6);
    prometheus_single(out, "redis_cpu_sys_seconds_total", "counter", "CPU of the process in the kernel.",
                      (double)use.ru_stime.tv_sec + (double)use.ru_stime.tv_usec / 1e6);
    prometheus_single(out, "torc_proxy_forwarded_total", "counter", "Commands passed on whole.",
                      (double)s->forwarded);
    prometheus_single(out, "torc_proxy_split_total", "counter", "Commands cut by slot.", (double)s->split);
    prometheus_single(out, "torc_proxy_all_shards_total", "counter", "Commands asked of all shards.",
                      (double)s->everywhere);
    prometheus_single(out, "torc_proxy_local_total", "counter", "Commands answered here.", (double)s->local);
    prometheus_single(out, "torc_proxy_redirected_total", "counter", "MOVED and ASK that were followed.",
                      (double)s->moved);
    prometheus_single(out, "torc_proxy_timeouts_total", "counter", "Requests that had no answer in time.",
                      (double)s->timeouts);
    prometheus_single(out, "torc_proxy_refused_down_total", "counter", "Commands for servers that were down.",
                      (double)s->refused_down);
    prometheus_single(out, "torc_proxy_given_back_total", "counter",
                      "Elements that were popped for a client that had left, and put back.",
                      (double)s->given_back);
    prometheus_single(out, "torc_proxy_protocol_errors_total", "counter",
                      "Breaches of the protocol, by either side.", (double)s->protocol_errors);
}

static void write_commands(const struct metrics_totals *t, struct buf *out) {
    static const uint64_t bounds_us[] = {100,   250,   500,   1000,   2500,   5000,
                                         10000, 25000, 50000, 100000, 250000, 500000};
    prometheus_head(out, "redis_commands_total", "counter", "Calls of a command.");
    for (unsigned id = 0; id < CMD_COUNT; id++)
        if (t->commands[id].calls)
            buf_printf(out, "redis_commands_total{cmd=\"%s\"} %llu\n", command_by_id(id)->name,
                       (unsigned long long)t->commands[id].calls);
    prometheus_head(out, "redis_commands_failed_calls_total", "counter",
                    "Calls of a command that were answered with an error.");
    for (unsigned id = 0; id < CMD_COUNT; id++)
        if (t->commands[id].calls)
            buf_printf(out, "redis_commands_failed_calls_total{cmd=\"%s\"} %llu\n", command_by_id(id)->name,
                       (unsigned long long)t->commands[id].failed);
    prometheus_head(out, "redis_commands_duration_seconds_total", "counter",
                    "Time from a command's arrival to its reply.");
    for (unsigned id = 0; id < CMD_COUNT; id++)
        if (t->commands[id].calls)
            buf_printf(out, "redis_commands_duration_seconds_total{cmd=\"%s\"} %.6f\n",
                       command_by_id(id)->name, (double)t->commands[id].usec / 1e6);
    prometheus_head(out, "torc_proxy_command_seconds", "histogram",
                    "Time from a command's arrival to its reply.");
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        const struct histogram *h = &t->commands[id].took;
        const char *name = command_by_id(id)->name;
        if (h->total == 0) continue;
        for (size_t i = 0; i < sizeof(bounds_us) / sizeof(bounds_us[0]); i++)
            buf_printf(out, "torc_proxy_command_seconds_bucket{cmd=\"%s\",le=\"%g\"} %llu\n", name,
                       (double)bounds_us[i] / 1e6, (unsigned long long)histogram_count_upto(h, bounds_us[i]));
        buf_printf(out, "torc_proxy_command_seconds_bucket{cmd=\"%s\",le=\"+Inf\"} %llu\n", name,
                   (unsigned long long)h->total);
        buf_printf(out, "torc_proxy_command_seconds_sum{cmd=\"%s\"} %.6f\n", name, (double)h->sum_us / 1e6);
        buf_printf(out, "torc_proxy_command_seconds_count{cmd=\"%s\"} %llu\n", name,
                   (unsigned long long)h->total);
    }
}

/* Begins a sample of one server. The caller may add labels, and closes the brace. */
static void open_server_labels(struct buf *out, const char *name, const struct server_total *s) {
    buf_printf(out, "%s{shard=\"", name);
    prometheus_label(out, slice_of(s->shard));
    buf_append_str(out, "\",addr=\"");
    prometheus_label(out, slice_of(s->at));
    buf_append_char(out, '"');
}

#define ROW(n, k, h, expression) {n, k, h, offsetof(struct server_total, expression)}

static void write_servers(const struct metrics_totals *t, struct buf *out) {
    static const struct {
        const char *name, *type, *help;
        size_t at;
    } rows[] = {
        ROW("torc_proxy_server_requests_total", "counter", "Requests to a server.", requests),
        ROW("torc_proxy_server_errors_total", "counter", "Error replies of a server.", errors),
        ROW("torc_proxy_server_timeouts_total", "counter", "Requests a server did not answer in time.",
            timeouts),
        ROW("torc_proxy_server_connects_total", "counter", "Connections to a server.", connects),
        ROW("torc_proxy_server_ejections_total", "counter", "How often checks left a server out.", ejections),
        ROW("torc_proxy_server_sent_bytes_total", "counter", "Bytes to a server.", bytes_out),
        ROW("torc_proxy_server_received_bytes_total", "counter", "Bytes from a server.", bytes_in),
        ROW("torc_proxy_server_outstanding", "gauge", "Requests that wait for a server.", outstanding),
        ROW("torc_proxy_server_check_microseconds", "gauge", "How long a server takes to answer a check.",
            latency_us),
    };
    for (size_t i = 0; i <= sizeof(rows) / sizeof(rows[0]); i++) {
        bool up = i == sizeof(rows) / sizeof(rows[0]); /* the last one is no field */
        const char *name = up ? "torc_proxy_server_up" : rows[i].name;
        prometheus_head(out, name, up ? "gauge" : rows[i].type,
                        up ? "A server is neither down nor left out." : rows[i].help);
        for (unsigned k = 0; k < t->server_count; k++) {
            const struct server_total *s = &t->servers[k];
            uint64_t value = !s->down && !s->ejected;
            if (!up) memcpy(&value, (const char *)s + rows[i].at, sizeof(value));
            open_server_labels(out, name, s);
            buf_printf(out, ",role=\"%s\"} %llu\n", s->is_replica ? "replica" : "primary",
                       (unsigned long long)value);
        }
    }
}

/* Of a hashing pool: how evenly it lies. */
static void write_pool(const struct metrics_totals *t, struct buf *out) {
    static const char *const names[] = {"torc_proxy_pool_weight", "torc_proxy_pool_ring_share",
                                        "torc_proxy_pool_keys", "torc_proxy_pool_in"};
    static const char *const helps[] = {"A server's weight.", "The part of all places that a server has now.",
                                        "Keys of a server's database 0.", "A server is not left out."};
    for (unsigned i = 0; i < 4; i++) {
        prometheus_head(out, names[i], "gauge", helps[i]);
        for (unsigned k = 0; k < t->server_count; k++) {
            const struct server_total *s = &t->servers[k];
            const double values[] = {s->weight, s->ring_share, (double)s->keys, !s->is_out};
            if (s->is_replica || (i == 2 && !s->counted)) continue;
            open_server_labels(out, names[i], s);
            buf_printf(out, "} %.17g\n", values[i]);
        }
    }
    prometheus_head(out, "torc_proxy_pool_unevenness", "gauge",
                    "The most that a server has, over its fair share by weight.");
    for (enum balance_measure m = 0; m < BALANCE_MEASURES; m++)
        buf_printf(out, "torc_proxy_pool_unevenness{of=\"%s\"} %.6f\n", balance_name(m),
                   balance_unevenness(t, m));
    prometheus_single(out, "torc_proxy_pool_copies_missed_total", "counter",
                      "Writes that a server with a copy did not take.", (double)t->stats.copies_missed);
}

struct scrape {
    struct exporter *exporter;
    struct http_request *request;
};

static void collected(struct metrics_totals *t) {
    struct scrape *scrape = t->owner;
    const struct commands *c = scrape->exporter->commands;
    struct buf page = {0};
    if (!http_is_abandoned(scrape->request)) {
        write_process(c->thread, t, &page);
        if (c->thread->conf->health_interval_ms)
            prometheus_single(&page, "torc_proxy_serving", "gauge",
                              "Every key has a primary that passes the checks.",
                              health_serves_all_keys(c->servers));
        monitoring_write_certificates(&c->config_ctx->options->tls, c->thread->io, &page);
        write_commands(t, &page);
        write_servers(t, &page);
        heat_write_metrics(c->servers, t, &page);
        figures_write_metrics(t, c->thread->conf->metrics_key_names, &page);
        if (c->servers->map->is_pool) write_pool(t, &page);
    }
    monitoring_send_metrics(&scrape->exporter->monitoring, scrape->request, &page);
    mem_free_sized(scrape, sizeof(*scrape));
    metrics_totals_free(&t);
}

static void begin_scrape(struct monitoring *m, struct http_request *request) {
    struct scrape *scrape = mem_alloc(sizeof(*scrape));
    *scrape = (struct scrape){LIST_OWNER(m, struct exporter, monitoring), request};
    metrics_collect(scrape->exporter->commands->thread, true, collected, scrape);
}

static const char *why_not_ready(struct monitoring *m) {
    return health_why_not_ready(LIST_OWNER(m, struct exporter, monitoring)->commands->servers);
}

bool exporter_start(struct exporter *e, struct commands *c) {
    struct thread *t = c->thread;
    if (t->conf->monitoring.port == 0) return true;
    e->commands = c;
    e->monitoring =
        (struct monitoring){.scrape = begin_scrape, .why_not_ready = why_not_ready, .reuse_port = true};
    return monitoring_start(&e->monitoring, &t->conf->monitoring, t->io, t->log,
                            &c->config_ctx->options->tls);
}
