/* What the files of TLS and io_stream.c share. */
#ifndef TORC_IO_TLS_INT_H
#define TORC_IO_TLS_INT_H

#include "common/io/io_int.h"
#include "common/io/io_tls.h"
#include <openssl/ssl.h>

/* Accepted connections of a loop that have yet to agree; one more ends the oldest. Room for 5,000 clients
 * that reconnect at once, and well below the default of maxclients. */
#define IO_TLS_HANDSHAKES_MAX 6000

struct io_tls_context {
    int users; /* connections, of any thread, and whoever made it; atomic */
    SSL_CTX *accepts, *connects;
    bool trusts_system; /* no CA was named: those we connect to are verified by the system's */
};

/* The caller's, for SSL_free. It may read files: for helpers. */
SSL *io_tls_context_create_ssl(const struct io_tls_context *context, bool connects);

/* What io_stream.c does with a stream that has S_TLS. */
void io_tls_send(struct io_stream *s); /* s->iov is set */
void io_tls_pause(struct io_stream *s);
void io_tls_resume(struct io_stream *s);
void io_tls_more(struct io_stream *s); /* it wants bytes elsewhere, and some may be here already */
void io_tls_shutdown(struct io_stream *s);
void io_tls_close(struct io_stream *s);
void io_tls_release(struct io_stream *s);
void io_tls_take(struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                 struct io_socket socket);

#endif
