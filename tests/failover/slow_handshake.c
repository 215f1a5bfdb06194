/* For LD_PRELOAD: while the file that SLOW_HANDSHAKES names exists, each step of a TLS handshake takes as
 * long as on an overloaded machine, or SLOW_HANDSHAKE_STEP_US. */
#include <dlfcn.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <unistd.h>

#define STEP_US 500000

int SSL_do_handshake(SSL *ssl) {
    int (*real)(SSL *) = dlsym(RTLD_NEXT, "SSL_do_handshake");
    const char *step_us = getenv("SLOW_HANDSHAKE_STEP_US");
    if (access(getenv("SLOW_HANDSHAKES"), F_OK) == 0)
        usleep(step_us ? (useconds_t)strtoul(step_us, NULL, 10) : STEP_US);
    return real(ssl);
}
