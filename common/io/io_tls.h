/* TLS: streams as io_stream.h has them, encrypted on the way.
 *
 *      user ── struct io_stream ──► OpenSSL, on memory ──► struct io_stream ── socket
 *                                        │
 *                                        └─ handshakes: on helpers, since a key's work takes a millisecond
 *
 * Who opens a stream by one of these functions uses it as any other; OpenSSL never sees a socket. A context
 * holds certificates and rules. It is shared by the connections that were made with it, and lives as long as
 * they do. */
#ifndef TORC_IO_TLS_H
#define TORC_IO_TLS_H

#include "common/io/io_stream.h"

enum io_tls_clients { IO_TLS_CLIENT_CERT_NONE, IO_TLS_CLIENT_CERT_REQUIRED, IO_TLS_CLIENT_CERT_OPTIONAL };

/* Files by their paths; NULL: none. All is read, and nothing kept. */
struct io_tls_settings {
    const char *cert_file, *key_file, *key_password; /* without these it can only connect */
    const char *client_cert_file, *client_key_file, *client_key_password; /* for connections that we make */
    const char *ca_file, *ca_dir, *dh_file;
    const char *protocols;              /* "TLSv1.2 TLSv1.3"; NULL: these two */
    const char *ciphers, *ciphersuites; /* up to TLSv1.2; of TLSv1.3 */
    bool prefer_server_ciphers, session_caching;
    long session_cache_size, session_timeout_s;
    enum io_tls_clients clients; /* whether they must show a certificate */
};

struct io_tls_context;
#define IO_TLS_ERROR_MAX 512
/* On failure returns NULL and puts the reason into `error` (IO_TLS_ERROR_MAX bytes). */
struct io_tls_context *io_tls_context_create(const struct io_tls_settings *settings, char *error);
struct io_tls_context *io_tls_context_hold(struct io_tls_context *context); /* returns it; NULL is fine */
void io_tls_context_release(struct io_tls_context *context);                /* likewise */
bool io_tls_context_accepts(const struct io_tls_context *context);

/* As io_stream_open and io_stream_connect; without a context they are these. on_connected comes when both
 * sides have agreed; a failure, also that of a handshake, has errno EPROTO; io_stream_tls_error says more. */
void io_stream_open_tls(struct io *io, struct io_stream *s, const struct io_stream_ops *ops, int socket,
                        struct io_tls_context *context);
void io_stream_connect_tls(struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                           const struct io_addr *addr, const struct io_addr *from,
                           struct io_tls_context *context);
/* Why it failed, in OpenSSL's words; "" where that is not known. Borrowed until the stream is closed. */
const char *io_stream_tls_error(const struct io_stream *s);
bool io_stream_is_tls(const struct io_stream *s);

#endif
