/* The generator's side of TLS, with OpenSSL's defaults. It shows no certificate and verifies none. */
#ifndef BENCH_LOAD_TLS_H
#define BENCH_LOAD_TLS_H

#include <openssl/ssl.h>
#include <stdbool.h>

struct tls {
    SSL *ssl;     /* NULL: the connection is in clear text */
    char *sealed; /* the records of the latest send; grows to the longest one */
    size_t sealed_cap;
};

/* A client on memory, before its handshake; the caller's, for SSL_free. */
SSL *tls_client(void);

/* Does the handshake on the blocking socket `fd`; from then on OpenSSL works on memory. False: it failed. */
bool tls_init(struct tls *tls, int fd);
void tls_deinit(struct tls *tls);

/* Encrypts `n` bytes into `sealed`; returns the length of that. */
size_t tls_seal(struct tls *tls, const char *bytes, size_t n);
/* Copies bytes that arrived. */
void tls_feed(struct tls *tls, const char *bytes, size_t n);
/* Decrypts some of them; returns the length, 0 when more must arrive, -1 when the connection is over. */
int tls_read(struct tls *tls, char *out, int room);

#endif
