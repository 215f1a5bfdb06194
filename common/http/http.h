/* A small HTTP/1.1 server on an event loop, for metrics, probes and pages.
 *
 *      accept ─► parse ─► route, rate limit ─► queue ─► handler ─► http_respond, now or later ─► send ─► close
 *
 * A connection carries one request. Nothing here blocks, and at most one handler runs per turn of the loop,
 * so the loop's other clients are served between any two requests. */
#ifndef TORC_HTTP_H
#define TORC_HTTP_H

#include "common/base/buf.h"
#include "common/http/parser.h"
#include "common/net/listeners.h"
#include "common/net/tls.h"

/* parser.h has the limits of a request's size. */
#define HTTP_CONNECTIONS_MAX 64       /* a further one displaces the oldest, which gets 503 */
#define HTTP_TIMEOUT_US      10000000 /* from accept to the last byte of the response; beyond: 408 or 503 */

struct http_server;
struct http_request;

struct http_route {
    const char *path; /* the whole path; NULL ends a table */
    /* Must call http_respond exactly once, before it returns or in a later turn on the same thread. */
    void (*handle)(void *owner, struct http_request *request);
    bool post; /* it takes POST; otherwise GET and HEAD */
    /* Requests per second from all clients together, in bursts of up to twice as many; beyond: 429. 0 is for
     * a handler that costs no more than a refusal. */
    unsigned per_second;
};

/* All pointers are borrowed. Those to `bind` and its words are only used during http_server_create. */
struct http_config {
    struct io *io;
    struct logger *log;
    const struct conf_words *bind;
    int port;
    bool reuse_port;         /* the next process opens the port before this one closes it */
    struct tls_options *tls; /* NULL: plain HTTP. Otherwise HTTPS, with the program's rules for clients */
    const struct http_route *routes;
    const char *not_found; /* the text of a 404, which says where to look */
    void *owner;           /* passed to the handlers */
};

enum http_refusal {
    HTTP_MALFORMED,
    HTTP_TOO_LARGE,
    HTTP_TOO_MANY,
    HTTP_TOO_FREQUENT,
    HTTP_TOO_SLOW,
    HTTP_REFUSALS
};

/* Starts listening. Logs the reason if it cannot, and sets *ok to false. Either way, the result must be
 * closed and drained before it is destroyed. */
struct http_server *http_server_create(const struct http_config *config, bool *ok);
/* These three accept NULL. A request whose handler has not responded yet does not delay the end. */
void http_server_close(struct http_server *server);
bool http_server_drained(const struct http_server *server);
void http_server_destroy(struct http_server **server);
uint64_t http_server_refusals(const struct http_server *server, enum http_refusal why);

/* --- for handlers. Slices are borrowed until http_respond. --- */

/* The value of the first header with this name, in any case. Its ptr is NULL if there is none. */
struct slice http_header(const struct http_request *request, const char *name);
struct slice http_body(const struct http_request *request);
/* Appends the decoded value of a field of a query or of a form's body. False: there is no such field. */
bool http_form_field(struct slice form, const char *name, struct buf *value);
const struct io_addr *http_peer(const struct http_request *request); /* len is 0 if it is not known */
bool http_is_tls(const struct http_request *request);
/* The connection has ended, and the server may be gone. http_respond must still be called, and frees it. */
bool http_is_abandoned(const struct http_request *request);

/* Adds a header to the coming response. The value must not contain a line break. */
void http_add_header(struct http_request *request, const char *name, const char *value);
/* Copies the body, and ends the handler's use of `request`. The response forbids caching and sniffing. */
void http_respond(struct http_request *request, int status, const char *content_type, struct slice body);
/* Responds with one line of plain text. */
void http_respond_text(struct http_request *request, int status, const char *line);

#endif
