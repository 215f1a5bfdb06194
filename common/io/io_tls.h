/* TLS streams, with the same interface as the plain streams of io_stream.h.
 *
 *      user ── struct io_stream ──► OpenSSL, on memory ──► struct io_stream ── socket
 *                                        │
 *                                        └─ handshakes run on helper threads: a key operation takes about 1 ms
 *
 * A stream opened by one of these functions is used like any other; OpenSSL never touches a socket. A context
 * holds certificates and settings. It is reference-counted and shared by the connections that were made with
 * it. */
#ifndef TORC_IO_TLS_H
#define TORC_IO_TLS_H

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/io/io_stream.h"

enum io_tls_clients { IO_TLS_CLIENT_CERT_NONE, IO_TLS_CLIENT_CERT_REQUIRED, IO_TLS_CLIENT_CERT_OPTIONAL };

/* File paths may be NULL. The files are read when the context is created, and only `log` is kept. */
struct io_tls_settings {
    const char *cert_file, *key_file, *key_password;                      /* required to accept connections */
    const char *client_cert_file, *client_key_file, *client_key_password; /* for outgoing connections */
    const char *ca_file, *ca_dir, *dh_file;
    const char *protocols;              /* "TLSv1.2 TLSv1.3"; NULL: these two */
    const char *ciphers, *ciphersuites; /* up to TLSv1.2; of TLSv1.3 */
    bool prefer_server_ciphers, session_caching;
    long session_cache_size, session_timeout_s;
    enum io_tls_clients clients; /* whether clients must present a certificate */
    bool allows_plaintext; /* an accepted connection that does not begin with a handshake stays plaintext */
    struct logger *log;    /* borrowed; gets the reasons of failed connections; may be NULL */
};

struct io_tls_context;
#define IO_TLS_ERROR_MAX 512
/* On failure returns NULL and puts the reason into `error` (IO_TLS_ERROR_MAX bytes). */
struct io_tls_context *io_tls_context_create(const struct io_tls_settings *settings, char *error);
/* Keeps a new, unused context from repeating the warnings of the one that it replaces, which may be NULL. */
void io_tls_context_inherit_log(struct io_tls_context *context, const struct io_tls_context *previous);
struct io_tls_context *io_tls_context_hold(struct io_tls_context *context); /* returns it; accepts NULL */
void io_tls_context_release(struct io_tls_context *context);                /* accepts NULL */
bool io_tls_context_accepts(const struct io_tls_context *context);

enum io_tls_role { IO_TLS_ROLE_SERVER, IO_TLS_ROLE_CLIENT, IO_TLS_ROLE_CA, IO_TLS_ROLES };
struct io_tls_certificate {
    char serial[65];   /* hexadecimal; "": there is no such certificate */
    int64_t expires_s; /* since 1970 */
};
/* The certificate in this role; of those in the CA file, the one that expires first. Borrowed. */
const struct io_tls_certificate *io_tls_context_certificate(const struct io_tls_context *context,
                                                            enum io_tls_role role);
/* Checksums of the trusted CAs, and of the CA that has signed the certificate for outgoing connections. */
struct io_tls_authorities {
    uint32_t trusted, issuer;
};
struct io_tls_authorities io_tls_context_authorities(const struct io_tls_context *context);

/* Like io_stream_open and io_stream_connect, and identical to them if `context` is NULL. on_connected is
 * called after the handshake. TLS failures, including those of the handshake, are reported as EPROTO;
 * io_stream_tls_error has the details. `host` is the name or address that `addr` came from, and is copied. A
 * name is sent to the peer (SNI). Without a configured CA, the peer's certificate must be made for `host`. */
void io_stream_open_tls(struct io *io, struct io_stream *s, const struct io_stream_ops *ops, int socket,
                        struct io_tls_context *context);
void io_stream_connect_tls(struct io *io, struct io_stream *s, const struct io_stream_ops *ops,
                           const char *host, const struct io_addr *addr, const struct io_addr *from,
                           struct io_tls_context *context);
/* The reason for the failure, or "" if there is none. Borrowed until the stream is closed. */
const char *io_stream_tls_error(const struct io_stream *s);
bool io_stream_is_tls(const struct io_stream *s); /* false also for a plaintext client of a TLS listener */

enum io_tls_name { IO_TLS_NAME_NONE, IO_TLS_NAME_COMMON, IO_TLS_NAME_URI };
/* Appends the common name, or the URIs among the alternative names, of the peer's verified certificate, each
 * followed by a NUL. Appends nothing if the peer showed none. Call it once input has arrived. */
void io_stream_tls_names(const struct io_stream *s, enum io_tls_name kind, struct buf *names);

#endif
