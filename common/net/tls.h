/* The TLS options, which all programs share, and the one TLS context that is built from them.
 *
 * The context is rebuilt by CONFIG SET and when the files change, so certificates can be renewed in place.
 * If the new one cannot be built, the previous one stays in use. */
#ifndef TORC_NET_TLS_H
#define TORC_NET_TLS_H

#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/io/io_tls.h"

struct tls_conf {
    char *cert_file, *key_file, *key_password, *client_cert_file, *client_key_file, *client_key_password;
    char *ca_file, *ca_dir, *dh_file, *protocols, *ciphers, *ciphersuites;
    bool prefer_server_ciphers, session_caching, allows_plaintext;
    int session_cache_size, session_timeout_s, clients;
    bool cluster; /* tls-cluster: TLS between servers, other than replication; servers only */
};

struct tls_options {
    struct tls_conf conf;
    struct logger *log;
    struct io_tls_context *context;       /* NULL until first needed */
    uint64_t files;                       /* fingerprint of the files' metadata at the last load */
    struct tls_reload *reload;            /* owned; the background reload in progress, or NULL */
    bool batching;                        /* between tls_begin_changes and tls_end_changes */
    void (*cluster_changed)(void *owner); /* called when CONFIG SET changes tls-cluster; may be NULL */
    void *cluster_owner;
};

/* Declares the options; call it before loading the configuration. All arguments are borrowed. */
void tls_register_options(struct tls_options *tls, struct conf *conf, struct logger *log);
void tls_register_cluster_option(struct tls_options *tls, struct conf *conf); /* after tls_register_options */
/* The options for a connection to another server: `tls`, or NULL if tls-cluster is off. Logs a warning if no
 * context can be built; the connection then fails. */
struct tls_options *tls_to_cluster(struct tls_options *tls);
const struct conf_option *tls_option_at(size_t i); /* iterates over the options; NULL past the end */
/* The context for outgoing connections, borrowed until the next turn. Returns NULL and sets *err if it
 * cannot be built. */
struct io_tls_context *tls_to_connect(struct tls_options *tls, struct conf_error *err);
struct io_tls_context *tls_to_accept(struct tls_options *tls,
                                     struct conf_error *err); /* the same, but requires a certificate */
/* Call at the start if `option` encrypts outgoing connections. Logs now what would fail at the first one. */
void tls_check_outgoing(struct tls_options *tls, const char *option);
/* Call periodically. If the files have changed, a thread loads them and a later call installs the result.
 * Returns true when a new context was installed. */
bool tls_look_at_files(struct tls_options *tls);
/* Options that are valid only together, such as a certificate and its key, can be changed between these
 * two calls. The context is rebuilt once, at the end. */
void tls_begin_changes(struct tls_options *tls);
bool tls_end_changes(struct tls_options *tls, struct conf_error *err);
/* Appends the items `ca`, `issuer` and `expires` of an introduction (common/protocol/introduction.h), unless
 * `context` is NULL. */
void tls_describe_trust(const struct io_tls_context *context, struct buf *out);
void tls_deinit(struct tls_options *tls); /* the option values are freed by the conf */

#endif
