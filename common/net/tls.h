/* The options of TLS, the same for all programs, and what is made of them: one context for all connections.
 *
 * It is made anew by CONFIG SET, and when the files change: certificates are renewed in place. One that
 * cannot be used is refused, and the one before goes on. */
#ifndef TORC_NET_TLS_H
#define TORC_NET_TLS_H

#include "common/base/log.h"
#include "common/conf/conf.h"
#include "common/io/io_tls.h"

struct tls_conf {
    char *cert_file, *key_file, *key_password, *client_cert_file, *client_key_file, *client_key_password;
    char *ca_file, *ca_dir, *dh_file, *protocols, *ciphers, *ciphersuites;
    bool prefer_server_ciphers, session_caching;
    int session_cache_size, session_timeout_s, clients;
    bool cluster; /* what servers say to each other, but for replication; a server's option */
};

struct tls_options {
    struct tls_conf conf;
    struct logger *log;
    struct io_tls_context *context; /* NULL: nobody asked for one yet */
    uint64_t files;                 /* what they looked like */
    struct tls_reload *reload;      /* owned: changed files that are being read; NULL: none */
    bool batching;                  /* between tls_begin_changes and tls_end_changes */
};

/* Declares the options (before loading); all are borrowed. */
void tls_register_options(struct tls_options *tls, struct conf *conf, struct logger *log);
void tls_register_cluster_option(struct tls_options *tls, struct conf *conf); /* after those */
/* As tls_to_connect, or clear text if tls-cluster is off (*context NULL). False: it is on, and cannot be had.
 */
bool tls_to_cluster(struct tls_options *tls, struct io_tls_context **context);
const struct conf_option *tls_option_at(size_t i); /* one after the other; NULL: there are no more */
/* What connections are made with. NULL: it cannot be had, and *err says why. Borrowed until the next turn. */
struct io_tls_context *tls_to_connect(struct tls_options *tls, struct conf_error *err);
struct io_tls_context *tls_to_accept(struct tls_options *tls,
                                     struct conf_error *err); /* needs a certificate */
/* Now and then: whether the files have changed. A thread reads them, and a later call takes over what it
 * made. True: there is another context. */
bool tls_look_at_files(struct tls_options *tls);
/* Between these, options that only fit together may change one after the other. */
void tls_begin_changes(struct tls_options *tls);
bool tls_end_changes(struct tls_options *tls, struct conf_error *err);
void tls_deinit(struct tls_options *tls); /* the conf clears its values */

#endif
