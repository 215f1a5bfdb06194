/* Declarations shared by the TLS files and io_stream.c. */
#ifndef TORC_IO_TLS_INT_H
#define TORC_IO_TLS_INT_H

#include "common/io/io_int.h"
#include "common/io/io_tls.h"
#include <openssl/ssl.h>

/* The most accepted connections per loop that may be in their handshake; one more evicts the oldest. Enough
 * for 5,000 clients that reconnect at once, and well below the default maxclients. */
#define IO_TLS_HANDSHAKES_MAX 6000

#define IO_TLS_LOGGED_SLOTS 256

struct io_tls_context {
    int users; /* atomic reference count: the creator, and connections on any thread */
    SSL_CTX *accepts, *connects;
    bool trusts_system; /* no CA is configured: servers are verified against the system's CAs */
    bool allows_plaintext;
    struct io_tls_certificate certificates[IO_TLS_ROLES];
    struct io_tls_authorities authorities;
    struct logger *log; /* borrowed; may be NULL */
    /* Atomic. The failures that were logged: a hash in the upper half, and in the lower half the second from
     * which the failure is logged again. */
    uint64_t logged[IO_TLS_LOGGED_SLOTS];
};

/* io_tls_certificate.c. Fills in `certificates`, before other threads use the context. */
void io_tls_note_certificates(struct io_tls_context *context);
void io_tls_append_names(const X509 *certificate, enum io_tls_name kind, struct buf *names);

/* The caller frees the result with SSL_free. May read files, so call it on a helper thread. `host` is the
 * peer of an outgoing connection, and NULL for an accepted one. */
SSL *io_tls_context_create_ssl(const struct io_tls_context *context, const char *host);

/* Explaining failures (io_tls_error.c). The first two describe the thread's OpenSSL error queue. */
void io_tls_explain_setup(char *out, size_t capacity);
void io_tls_explain_connection(const SSL *ssl, char *out, size_t capacity);
/* Logs why a connection failed, unless the same failure was logged within the last minute. */
void io_tls_log_failure(struct io_tls_context *context, bool connects, const char *peer, const char *why,
                        int64_t now_us);

/* The operations that io_stream.c delegates for a stream with S_TLS. */
void io_tls_send(struct io_stream *s); /* s->iov is set */
void io_tls_pause(struct io_stream *s);
void io_tls_resume(struct io_stream *s);
/* The user gave a destination buffer; input may already be waiting. */
void io_tls_more(struct io_stream *s);
void io_tls_shutdown(struct io_stream *s);
void io_tls_close(struct io_stream *s);
void io_tls_release(struct io_stream *s);
void io_tls_take(struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                 struct io_socket socket);

#endif
