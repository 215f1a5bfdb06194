/* The handshake runs on the socket; afterwards OpenSSL uses memory BIOs and the caller does the I/O. See
 * tls.h. */
#include "tls.h"

#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>

static void need(bool ok) {
    if (ok) return;
    fputs("load: TLS failed\n", stderr);
    ERR_print_errors_fp(stderr);
    exit(2);
}

static void use_memory(SSL *ssl) {
    BIO *in = BIO_new(BIO_s_mem()), *out = BIO_new(BIO_s_mem());
    need(in && out);
    SSL_set_bio(ssl, in, out);
}

SSL *tls_client(void) {
    static SSL_CTX *context;
    if (!context) context = SSL_CTX_new(TLS_client_method());
    SSL *ssl = SSL_new(context);
    need(ssl != NULL);
    use_memory(ssl);
    SSL_set_connect_state(ssl);
    return ssl;
}

bool tls_init(struct tls *tls, int fd) {
    *tls = (struct tls){.ssl = tls_client()};
    need(SSL_set_fd(tls->ssl, fd) == 1);
    if (SSL_do_handshake(tls->ssl) != 1) return false;
    use_memory(tls->ssl);
    SSL_set_read_ahead(tls->ssl, 1);
    return true;
}

void tls_deinit(struct tls *tls) {
    SSL_free(tls->ssl);
    free(tls->sealed);
}

size_t tls_seal(struct tls *tls, const char *bytes, size_t n) {
    BIO *out = SSL_get_wbio(tls->ssl);
    need(SSL_write(tls->ssl, bytes, (int)n) == (int)n);
    size_t len = BIO_ctrl_pending(out);
    if (len > tls->sealed_cap) {
        free(tls->sealed);
        tls->sealed = malloc(len);
        tls->sealed_cap = len;
    }
    need(tls->sealed && BIO_read(out, tls->sealed, (int)len) == (int)len);
    return len;
}

void tls_feed(struct tls *tls, const char *bytes, size_t n) {
    need(BIO_write(SSL_get_rbio(tls->ssl), bytes, (int)n) == (int)n);
}

int tls_read(struct tls *tls, char *out, int capacity) {
    if (!SSL_has_pending(tls->ssl) && BIO_ctrl_pending(SSL_get_rbio(tls->ssl)) == 0) return 0;
    int n = SSL_read(tls->ssl, out, capacity);
    if (n > 0) return n;
    return SSL_want_read(tls->ssl) ? 0 : -1;
}
