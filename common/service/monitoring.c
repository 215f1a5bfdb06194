/* Only scrapes have a rate limit. A probe costs no more than its refusal would, and a refused liveness probe
 * would get the process restarted. */
#include "common/service/monitoring.h"
#include "common/metrics/prometheus.h"

#define SCRAPES_PER_SECOND 50
#define PATHS              "The metrics are at /metrics, and the probes at /livez and /readyz."

static void get_index(void *owner, struct http_request *request) {
    http_respond_text(request, 200, PATHS);
}

static void get_metrics(void *owner, struct http_request *request) {
    struct monitoring *m = owner;
    m->scrape(m, request);
}

static void get_liveness(void *owner, struct http_request *request) {
    http_respond_text(request, 200, "ok");
}

static void get_readiness(void *owner, struct http_request *request) {
    struct monitoring *m = owner;
    const char *reason = m->why_not_ready(m);
    http_respond_text(request, reason ? 503 : 200, reason ? reason : "ok");
}

bool monitoring_start(struct monitoring *m, const struct monitoring_options *options, struct io *io,
                      struct logger *log, struct tls_options *tls) {
    static const struct http_route routes[] = {
        {.path = "/", .handle = get_index},
        {.path = "/metrics", .handle = get_metrics, .per_second = SCRAPES_PER_SECOND},
        {.path = "/livez", .handle = get_liveness},
        {.path = "/readyz", .handle = get_readiness},
        {0},
    };
    if (options->port == 0) return true;
    m->started_s = io_wall_us(io) / 1000000;
    struct http_config config = {.io = io,
                                 .log = log,
                                 .bind = &options->bind,
                                 .port = options->port,
                                 .reuse_port = m->reuse_port,
                                 .tls = options->tls ? tls : NULL,
                                 .routes = routes,
                                 .not_found = PATHS "\n",
                                 .owner = m};
    bool ok;
    m->http = http_server_create(&config, &ok);
    if (ok)
        log_notice(log, "Serving metrics and probes over %s on port %d", options->tls ? "HTTPS" : "HTTP",
                   options->port);
    else
        log_warning(log, "Cannot open metrics-port %d", options->port);
    return ok;
}

void monitoring_write_certificates(const struct tls_options *tls, struct io *io, struct buf *page) {
    static const char *const names[IO_TLS_ROLES] = {
        [IO_TLS_ROLE_SERVER] = "torc_tls_server_cert_expires_in_seconds",
        [IO_TLS_ROLE_CLIENT] = "torc_tls_client_cert_expires_in_seconds",
        [IO_TLS_ROLE_CA] = "torc_tls_ca_cert_expires_in_seconds"};
    for (enum io_tls_role role = 0; tls && tls->context && role < IO_TLS_ROLES; role++) {
        const struct io_tls_certificate *c = io_tls_context_certificate(tls->context, role);
        int64_t left_s = c->expires_s - io_wall_us(io) / 1000000;
        if (c->serial[0])
            prometheus_single(page, names[role], "gauge", "Time until the certificate expires.",
                              left_s > 0 ? (double)left_s : 0);
    }
}

static void write_common(struct monitoring *m, struct buf *page) {
    static const char *const reasons[HTTP_REFUSALS] = {[HTTP_MALFORMED] = "malformed",
                                                       [HTTP_TOO_LARGE] = "size",
                                                       [HTTP_TOO_MANY] = "connections",
                                                       [HTTP_TOO_FREQUENT] = "rate",
                                                       [HTTP_TOO_SLOW] = "timeout"};
    prometheus_single(page, "redis_up", "gauge", "The process answers.", 1);
    prometheus_single(page, "redis_start_time_seconds", "gauge", "When the process started.",
                      (double)m->started_s);
    prometheus_single(page, "torc_ready", "gauge", "Whether /readyz succeeds.", m->why_not_ready(m) == NULL);
    prometheus_head(page, "torc_http_refusals_total", "counter", "Requests that this port has refused.");
    for (enum http_refusal why = 0; why < HTTP_REFUSALS; why++)
        buf_printf(page, "torc_http_refusals_total{reason=\"%s\"} %llu\n", reasons[why],
                   (unsigned long long)http_server_refusals(m->http, why));
}

void monitoring_send_metrics(struct monitoring *m, struct http_request *request, struct buf *page) {
    if (!http_is_abandoned(request)) write_common(m, page);
    http_respond(request, 200, "text/plain; version=0.0.4; charset=utf-8", buf_slice(page));
    buf_deinit(page);
}
