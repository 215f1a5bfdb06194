/* For LD_PRELOAD: while the file that SLOW_HANDSHAKES names exists, each step of a TLS handshake takes as
 * long as on an overloaded machine. */
#include <dlfcn.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <unistd.h>

#define STEP_US 500000

int SSL_do_handshake(SSL *ssl) {
    int (*real)(SSL *) = dlsym(RTLD_NEXT, "SSL_do_handshake");
    if (access(getenv("SLOW_HANDSHAKES"), F_OK) == 0) usleep(STEP_US);
    return real(ssl);
}
