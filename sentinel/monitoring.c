/* The metrics are INFO's fields and the findings of the health checks. Unlike SENTINEL HEALTH, a scrape
 * starts no probes: it uses the results of the periodic ones. */
#include "sentinel/monitoring.h"
#include "common/health/proxy_list.h"
#include "common/health/redundancy.h"
#include "common/metrics/prometheus.h"
#include "common/service/info_metrics.h"
#include "sentinel/clients/proxies.h"
#include "sentinel/health/health.h"

static const struct command_context *monitored_context(struct monitoring *m) {
    return LIST_OWNER(m, struct sentinel_monitoring, monitoring)->context;
}

/* Writes the number of each kind that occurs, and frees the findings. Returns the number of problems. */
static unsigned write_counts(struct findings *found, const char *group, struct buf *page) {
    unsigned counts[FINDING_KINDS] = {0}, problems = found->problem_count;
    for (unsigned i = 0; i < found->count; i++)
        counts[found->all[i].kind]++;
    for (enum finding_kind kind = 0; kind < FINDING_KINDS; kind++) {
        if (counts[kind] == 0) continue;
        buf_append_str(page, "torc_health_findings{group=\"");
        prometheus_label(page, slice_of(group));
        buf_printf(page, "\",kind=\"%s\"} %u\n", finding_kind_name(kind), counts[kind]);
    }
    findings_deinit(found);
    *found = (struct findings){0};
    return problems;
}

static void write_health(const struct command_context *ctx, struct buf *page) {
    struct health h = health_of(ctx->monitored, ctx->peers);
    struct findings found = {0};
    prometheus_head(page, "torc_health_findings", "gauge", "What torc-ctl check finds, by group and kind.");
    struct redundancy wanted = redundancy_applied(h.record);
    health_check_deployment(&h, &found);
    redundancy_accept(wanted, h.record, &found);
    unsigned problems = write_counts(&found, "", page);
    LIST_EACH(const struct group_settings, g, &ctx->settings->groups, link) {
        health_check_group(&h, g, &found);
        redundancy_accept(wanted, h.record, &found);
        problems += write_counts(&found, g->name, page);
    }
    prometheus_single(page, "torc_health_problems", "gauge", "Findings that are not notices.", problems);
    prometheus_single(page, "torc_sentinel_usable_voters", "gauge",
                      "Sentinels that have proved that they can vote.", health_usable_voters(&h));
}

static void write_proxies(const struct command_context *ctx, struct buf *page) {
    struct buf text = {0};
    struct proxy_list list;
    clients_list_proxies(ctx->clients, &text);
    proxy_list_read(&list, buf_slice(&text));
    proxy_list_metrics(&list, page);
    proxy_list_deinit(&list);
    buf_deinit(&text);
}

static void scrape(struct monitoring *m, struct http_request *request) {
    struct buf page = {0};
    info_metrics_write(&monitored_context(m)->info, 0, &page);
    write_health(monitored_context(m), &page);
    write_proxies(monitored_context(m), &page);
    struct site_statuses sites;
    controller_site_statuses(monitored_context(m)->controller, &sites);
    site_statuses_metrics(&sites, &page);
    monitoring_write_certificates(monitored_context(m)->clients->tls, monitored_context(m)->io, &page);
    monitoring_send_metrics(m, request, &page);
}

/* The health of the groups does not count: clients need a sentinel most when a primary is down. */
static const char *why_not_ready(struct monitoring *m) {
    struct health h = health_of(monitored_context(m)->monitored, monitored_context(m)->peers);
    if (h.record->sentinel_count == 0) return "It has neither founded nor joined a deployment yet.";
    if (!controller_is_standby(h.controller) && health_usable_voters(&h) <= h.record->sentinel_count / 2)
        return "It reaches no majority of sentinels that can vote.";
    return NULL;
}

bool sentinel_monitoring_start(struct sentinel_monitoring *m, const struct command_context *context,
                               const struct monitoring_options *options) {
    *m = (struct sentinel_monitoring){{.scrape = scrape, .why_not_ready = why_not_ready}, context};
    return monitoring_start(&m->monitoring, options, context->io, context->log, context->clients->tls);
}
