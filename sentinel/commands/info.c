/* The sections of INFO on a sentinel. Field names are Redis Sentinel's, plus Valkey's server_name and
 * server_mode, torc_version and the last four sentinel_ fields. Torc has no TILT mode, so those fields are
 * constant. */
#include "common/service/process.h"
#include "sentinel/commands/commands.h"
#include "sentinel/health/health.h"

#define LINE(out, ...) buf_printf(out, __VA_ARGS__)

static void write_server(struct buf *out, void *module) {
    const struct command_context *ctx = module;
    const struct clients_conf *conf = ctx->clients->conf;
    process_write_info(out, &(struct process_facts){.io = ctx->io,
                                                    .mode = "sentinel",
                                                    .run_id = ctx->run_id,
                                                    .supervisor = ctx->supervisor_name,
                                                    .config_file = conf_file(ctx->conf),
                                                    .port = conf->port ? conf->port : conf->tls_port,
                                                    .started_us = ctx->started_us});
}

static void write_clients(struct buf *out, void *module) {
    const struct command_context *ctx = module;
    LINE(out, "connected_clients:%u\r\nmaxclients:%lld\r\nblocked_clients:0\r\n", ctx->clients->count,
         (long long)ctx->clients->conf->maxclients);
}

static void write_stats(struct buf *out, void *module) {
    const struct clients *cs = ((const struct command_context *)module)->clients;
    LINE(out,
         "total_connections_received:%llu\r\ntotal_commands_processed:%llu\r\ntotal_net_input_bytes:%llu\r\n"
         "total_net_output_bytes:%llu\r\nrejected_connections:%llu\r\n",
         (unsigned long long)cs->connections, (unsigned long long)cs->commands,
         (unsigned long long)cs->bytes_in, (unsigned long long)cs->bytes_out,
         (unsigned long long)cs->refused);
}

static void write_cpu(struct buf *out, void *module) {
    process_write_cpu(out, false);
}

/* Redis Sentinel has only the first two failures. `shared` holds the findings about the whole deployment. */
static const char *status_of(const struct health *h, const struct group_settings *g,
                             const struct findings *shared) {
    const struct server *s = monitored_primary(h->monitored, g);
    struct findings own = {0};
    const char *status = "ok";
    if (controller_is_odown(h->controller, g->name)) return "odown";
    if (s == NULL || (s->id[0] ? controller_is_sdown(h->controller, s->id) : !server_is_up(s)))
        return "sdown";
    health_check_group(h, g, &own);
    if (findings_first(&own, FINDING_NOT_SERVING) || findings_first(shared, FINDING_NOT_SERVING))
        status = "unavailable";
    else if (findings_first(&own, FINDING_NO_FAILOVER) || findings_first(shared, FINDING_NO_FAILOVER))
        status = "nofailover";
    findings_deinit(&own);
    return status;
}

static void write_sentinel(struct buf *out, void *module) {
    const struct command_context *ctx = module;
    const struct record *r = controller_record(ctx->controller);
    struct health h = health_of(ctx->monitored, ctx->peers);
    struct findings shared = {0};
    unsigned number = 0;
    health_check_deployment(&h, &shared);
    LINE(out, "sentinel_masters:%u\r\nsentinel_tilt:0\r\nsentinel_tilt_since_seconds:-1\r\n",
         settings_count_visible(ctx->settings));
    LINE(out, "sentinel_running_scripts:%u\r\nsentinel_scripts_queue_length:%u\r\n",
         ctx->events->scripts.running, ctx->events->scripts.count);
    LINE(out, "sentinel_simulate_failure_flags:%d\r\nsentinel_id:%s\r\nsentinel_record_version:%llu\r\n",
         ctx->events->crash_after_election | ctx->events->crash_after_promotion << 1,
         controller_id(ctx->controller), (unsigned long long)r->version);
    LINE(out, "sentinel_members:%u\r\nsentinel_majority:%s\r\n", r->sentinel_count,
         health_usable_voters(&h) > r->sentinel_count / 2 && !controller_is_standby(ctx->controller)
             ? "ok"
             : "lost");
    LIST_EACH(const struct group_settings, g, &ctx->settings->groups, link) {
        if (g->watching == GROUP_WITHDRAWN) continue;
        LINE(out, "master%u:name=%s,status=%s,address=%s:%u,slaves=%u,sentinels=%u\r\n", number++, g->name,
             status_of(&h, g, &shared), g->host, g->port, count_replicas(ctx, g), ctx->peers->count + 1);
    }
    findings_deinit(&shared);
}

void info_register_sections(struct command_context *ctx) {
    static const struct info_section sections[] = {
        {"server", "Server", INFO_DEFAULT, INFO_RANK_SERVER, write_server},
        {"clients", "Clients", INFO_DEFAULT, INFO_RANK_CLIENTS, write_clients},
        {"stats", "Stats", INFO_DEFAULT, INFO_RANK_STATS, write_stats},
        {"cpu", "CPU", INFO_DEFAULT, INFO_RANK_CPU, write_cpu},
        {"sentinel", "Sentinel", INFO_DEFAULT, INFO_RANK_CPU + 10, write_sentinel},
    };
    for (unsigned i = 0; i < sizeof(sections) / sizeof(sections[0]); i++)
        info_register(&ctx->info, &sections[i], ctx);
}
