/* The HTTP port that monitoring uses, which is the same in every program:
 *
 *      /metrics    the program's figures in Prometheus's text format
 *      /livez      200 whenever the event loop turns
 *      /readyz     200 only if the program has proof that it serves clients; otherwise 503 and the reason */
#ifndef TORC_SERVICE_MONITORING_H
#define TORC_SERVICE_MONITORING_H

#include "common/http/http.h"

struct monitoring_options {
    int port; /* 0: none */
    struct conf_words bind;
    bool tls;
};

/* Rows for a program's table of options. `...` says how a change at run time is refused. */
#define MONITORING_OPTIONS(type, member, ...)                                                                \
    CONF_OPT_INT("metrics-port", type, member.port, 0, 65535, "0", __VA_ARGS__),                             \
        CONF_OPT_WORDS("metrics-bind", type, member.bind, "127.0.0.1", __VA_ARGS__),                         \
        CONF_OPT_BOOL("metrics-tls", type, member.tls, "no", __VA_ARGS__)

/* The program fills in the first group of fields, which are borrowed. The rest starts as zero. */
struct monitoring {
    /* Collects the figures, and calls monitoring_send_metrics now or later. */
    void (*scrape)(struct monitoring *m, struct http_request *request);
    /* NULL if the program is ready, or else a sentence that says why not. It must be cheap. */
    const char *(*why_not_ready)(struct monitoring *m);
    bool reuse_port; /* see struct http_config */

    struct http_server *http; /* owned; NULL without metrics-port */
    int64_t started_s; /* since 1970; read once, so that setting the clock does not look like a restart */
};

/* Opens the port, if there is one. Returns false after logging the reason. In both cases `m->http` is later
 * closed, drained and destroyed with the functions of http.h. */
bool monitoring_start(struct monitoring *m, const struct monitoring_options *options, struct io *io,
                      struct logger *log, struct tls_options *tls);
/* For a program whose INFO lacks the section `tls`: the lifetimes of its certificates, named as a server's
 * are. */
void monitoring_write_certificates(const struct tls_options *tls, struct io *io, struct buf *page);
/* Adds the figures that all programs have to `page`, responds, and frees `page`. */
void monitoring_send_metrics(struct monitoring *m, struct http_request *request, struct buf *page);

#endif
