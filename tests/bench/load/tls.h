/* TLS for the load generator, with OpenSSL's defaults. It presents no certificate and verifies none. */
#ifndef BENCH_LOAD_TLS_H
#define BENCH_LOAD_TLS_H

#include <openssl/ssl.h>

struct tls {
    SSL *ssl;     /* NULL: the connection is in clear text */
    char *sealed; /* the records of the latest send; grows to the longest one */
    size_t sealed_cap;
};

/* Creates a client on memory BIOs, before its handshake. The caller frees it with SSL_free. */
SSL *tls_client(void);

/* Does the handshake on the blocking socket `fd`; from then on OpenSSL works on memory. False: it failed. */
bool tls_init(struct tls *tls, int fd);
void tls_deinit(struct tls *tls);

/* Encrypts `n` bytes into `sealed` and returns the encrypted length. */
size_t tls_seal(struct tls *tls, const char *bytes, size_t n);
/* Passes received bytes to OpenSSL, which copies them. */
void tls_feed(struct tls *tls, const char *bytes, size_t n);
/* Decrypts received bytes. Returns the length, 0 if more input is needed, or -1 if the connection has
 * ended. */
int tls_read(struct tls *tls, char *out, int capacity);

#endif
