/* Builds OpenSSL contexts from Redis's tls-* options: one for accepting connections and one for making
 * them. */
#include "common/base/mem.h"
#include "common/io/io_tls_int.h"
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static bool fail(char *error, const char *what, const char *file) {
    char why[256];
    io_tls_explain_setup(why, sizeof(why));
    snprintf(error, IO_TLS_ERROR_MAX, "%s%s%s%s%s", what, file ? " " : "", file ? file : "", *why ? ": " : "",
             why);
    ERR_clear_error();
    return false;
}

struct key_password {
    const char *text; /* NULL: none is configured */
    bool asked;       /* the key is encrypted */
};

static int give_password(char *out, int capacity, int writing, void *owner) {
    struct key_password *password = owner;
    password->asked = true;
    if (password->text == NULL) return -1; /* or OpenSSL would ask the terminal */
    int len = snprintf(out, (size_t)capacity, "%s", password->text);
    return len < capacity ? len : -1;
}

/* --- protocols --- */

static bool allow_protocols(SSL_CTX *ctx, const char *words, char *error) {
    static const struct {
        const char *name;
        uint64_t off;
    } known[] = {{"TLSv1", SSL_OP_NO_TLSv1},
                 {"TLSv1.1", SSL_OP_NO_TLSv1_1},
                 {"TLSv1.2", SSL_OP_NO_TLSv1_2},
                 {"TLSv1.3", SSL_OP_NO_TLSv1_3}};
    uint64_t off = 0;
    char text[128];
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++)
        off |= known[i].off;
    snprintf(text, sizeof(text), "%s", words && *words ? words : "TLSv1.2 TLSv1.3");
    for (char *rest = text, *word; (word = strsep(&rest, " ")) != NULL;) {
        size_t i = 0;
        if (*word == '\0') continue;
        while (i < sizeof(known) / sizeof(known[0]) && strcasecmp(word, known[i].name) != 0)
            i++;
        if (i == sizeof(known) / sizeof(known[0]))
            return fail(error, "tls-protocols has an unknown protocol:", word);
        off &= ~known[i].off;
    }
    SSL_CTX_set_options(ctx, off);
    return true;
}

/* --- files --- */

static bool load_key(SSL_CTX *ctx, const char *key, const char *password_text, char *error) {
    struct key_password password = {password_text, false};
    BIO *file = BIO_new_file(key, "r");
    EVP_PKEY *loaded = file ? PEM_read_bio_PrivateKey(file, NULL, give_password, &password) : NULL;
    BIO_free(file);
    if (loaded == NULL && password.asked) {
        snprintf(error, IO_TLS_ERROR_MAX, "Failed to load private key: %s: it is encrypted, and %s", key,
                 password_text ? "the configured password does not decrypt it" : "no password is configured");
        ERR_clear_error();
        return false;
    }
    bool used = loaded && SSL_CTX_use_PrivateKey(ctx, loaded) == 1;
    EVP_PKEY_free(loaded);
    return used || fail(error, "Failed to load private key:", key);
}

static bool load_pair(SSL_CTX *ctx, const char *cert, const char *key, const char *password, char *error) {
    if (SSL_CTX_use_certificate_chain_file(ctx, cert) <= 0)
        return fail(error, "Failed to load certificate:", cert);
    if (!load_key(ctx, key, password, error)) return false;
    return SSL_CTX_check_private_key(ctx) == 1 ||
           fail(error, "This certificate belongs to another key:", cert);
}

static bool load_dh(SSL_CTX *ctx, const char *path, char *error) {
    BIO *file = BIO_new_file(path, "r");
    if (file == NULL) return fail(error, "Failed to open DH params file", path);
    EVP_PKEY *params = PEM_read_bio_Parameters(file, NULL);
    BIO_free(file);
    if (params == NULL) return fail(error, "Failed to read DH params file", path);
    if (SSL_CTX_set0_tmp_dh_pkey(ctx, params) == 1) return true;
    EVP_PKEY_free(params);
    return fail(error, "These DH params cannot be used:", path);
}

/* Both contexts share one CA store, since loading a bundle takes tens of milliseconds. `accepts` may be
 * NULL. */
static bool load_cas(SSL_CTX *connects, SSL_CTX *accepts, const struct io_tls_settings *s, char *error) {
    if (!s->ca_file && !s->ca_dir) return true;
    if (s->ca_dir && access(s->ca_dir, X_OK) != 0) { /* OpenSSL would not look before the first handshake */
        ERR_raise(ERR_LIB_SYS, errno);
        return fail(error, "Failed to configure CA certificate(s) of", s->ca_dir);
    }
    if (SSL_CTX_load_verify_locations(connects, s->ca_file, s->ca_dir) <= 0)
        return fail(error, "Failed to configure CA certificate(s) of", s->ca_file ? s->ca_file : s->ca_dir);
    if (accepts) SSL_CTX_set1_cert_store(accepts, SSL_CTX_get_cert_store(connects));
    return true;
}

static X509_STORE *system_cas; /* read when the first connection needs them */

static void load_system_cas(void) {
    system_cas = X509_STORE_new();
    must(system_cas != NULL);
    (void)X509_STORE_set_default_paths(system_cas); /* if this fails, no peer is trusted */
}

static void keep_sessions(SSL_CTX *ctx, const struct io_tls_settings *s) {
    if (!s->session_caching) {
        SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
        SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET);
        /* TLS 1.3 would otherwise still send tickets, which resume nothing. */
        SSL_CTX_set_num_tickets(ctx, 0);
        return;
    }
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_SERVER);
    SSL_CTX_sess_set_cache_size(ctx, s->session_cache_size);
    SSL_CTX_set_timeout(ctx, s->session_timeout_s);
    SSL_CTX_set_session_id_context(ctx, (const unsigned char *)"torc", 4);
}

/* --- contexts --- */

static SSL_CTX *create_side(const struct io_tls_settings *s, bool accepts, char *error) {
    SSL_CTX *ctx = SSL_CTX_new(accepts ? TLS_server_method() : TLS_client_method());
    const char *cert = s->cert_file, *key = s->key_file, *password = s->key_password;
    if (!accepts && s->client_cert_file) {
        cert = s->client_cert_file;
        key = s->client_key_file;
        password = s->client_key_password;
    }
    SSL_CTX_set_options(ctx, SSL_OP_NO_COMPRESSION | SSL_OP_SINGLE_DH_USE | SSL_OP_NO_RENEGOTIATION);
    if (accepts && s->prefer_server_ciphers) SSL_CTX_set_options(ctx, SSL_OP_CIPHER_SERVER_PREFERENCE);
    /* Keeps idle connections small, and lets busy ones reuse one buffer that stays in the CPU cache. */
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_read_ahead(ctx, 1); /* one read for a record's header and body */
    int verify = !accepts || s->clients == IO_TLS_CLIENT_CERT_REQUIRED
                     ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT
                 : s->clients == IO_TLS_CLIENT_CERT_OPTIONAL ? SSL_VERIFY_PEER
                                                             : SSL_VERIFY_NONE;
    SSL_CTX_set_verify(ctx, verify, NULL);
    keep_sessions(ctx, s);
    bool ok =
        allow_protocols(ctx, s->protocols, error) && (!cert || load_pair(ctx, cert, key, password, error));
    if (ok && s->ciphers && SSL_CTX_set_cipher_list(ctx, s->ciphers) == 0)
        ok = fail(error, "Failed to configure ciphers:", s->ciphers);
    if (ok && s->ciphersuites && SSL_CTX_set_ciphersuites(ctx, s->ciphersuites) == 0)
        ok = fail(error, "Failed to configure ciphersuites:", s->ciphersuites);
    if (ok && accepts && s->dh_file) ok = load_dh(ctx, s->dh_file, error);
    if (ok) return ctx;
    SSL_CTX_free(ctx);
    return NULL;
}

struct io_tls_context *io_tls_context_create(const struct io_tls_settings *s, char *error) {
    const char *missing = NULL;
    ERR_clear_error();
    if (s->cert_file && s->key_file == NULL) missing = "No tls-key-file configured!";
    if (s->client_cert_file && s->client_key_file == NULL) missing = "No tls-client-key-file configured!";
    if (!missing && s->cert_file && s->clients != IO_TLS_CLIENT_CERT_NONE && s->ca_file == NULL &&
        s->ca_dir == NULL)
        missing = "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, "
                  "tls-replication or "
                  "tls-auth-clients are enabled!";
    if (missing) {
        fail(error, missing, NULL);
        return NULL;
    }
    SSL_CTX *accepts = s->cert_file ? create_side(s, true, error) : NULL;
    SSL_CTX *connects = accepts || !s->cert_file ? create_side(s, false, error) : NULL;
    if (connects == NULL || !load_cas(connects, accepts, s, error)) {
        SSL_CTX_free(connects);
        SSL_CTX_free(accepts);
        return NULL;
    }
    ERR_clear_error(); /* connections rely on an empty error queue */
    struct io_tls_context *context = mem_alloc(sizeof(*context));
    *context = (struct io_tls_context){.users = 1,
                                       .accepts = accepts,
                                       .connects = connects,
                                       .trusts_system = !s->ca_file && !s->ca_dir,
                                       .allows_plaintext = s->allows_plaintext,
                                       .log = s->log};
    io_tls_note_certificates(context);
    return context;
}

struct io_tls_context *io_tls_context_hold(struct io_tls_context *context) {
    if (context) __atomic_add_fetch(&context->users, 1, __ATOMIC_RELAXED);
    return context;
}

void io_tls_context_release(struct io_tls_context *context) {
    if (context == NULL || __atomic_sub_fetch(&context->users, 1, __ATOMIC_ACQ_REL)) return;
    SSL_CTX_free(context->accepts);
    SSL_CTX_free(context->connects);
    mem_free_sized(context, sizeof(*context));
}

bool io_tls_context_accepts(const struct io_tls_context *context) {
    return context->accepts != NULL;
}

/* A public CA signs certificates for every domain's owner, so its signature means nothing without the name.
 * If the name cannot be set, no CA is trusted and the handshake fails. */
static void trust_system_for(SSL *ssl, const char *host, bool is_address) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    X509_VERIFY_PARAM *checks = SSL_get0_param(ssl);
    X509_VERIFY_PARAM_set_hostflags(checks, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    if (is_address ? !X509_VERIFY_PARAM_set1_ip_asc(checks, host)
                   : *host == '\0' || !X509_VERIFY_PARAM_set1_host(checks, host, 0))
        return;
    pthread_once(&once, load_system_cas);
    SSL_set1_verify_cert_store(ssl, system_cas);
}

SSL *io_tls_context_create_ssl(const struct io_tls_context *context, const char *host) {
    SSL *ssl = SSL_new(host ? context->connects : context->accepts);
    must(ssl != NULL);
    if (host == NULL) {
        SSL_set_accept_state(ssl);
        return ssl;
    }
    struct io_addr addr;
    bool is_address = io_addr_parse(&addr, host, 0);
    SSL_set_connect_state(ssl);
    /* RFC 6066 allows neither addresses nor paths of Unix sockets as server names. */
    if (!is_address && *host != '/') SSL_set_tlsext_host_name(ssl, host);
    if (context->trusts_system) trust_system_for(ssl, host, is_address);
    ERR_clear_error();
    return ssl;
}
