/* The DNS of a program that is started with this library before all others (LD_PRELOAD), never the machine's.
 * While the file TORC_TEST_NAMES is there, each name that ends in .test means the address in it. Without it
 * the name servers are dead: a lookup blocks, and then fails. */
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TIMEOUT_S 5 /* what a resolver waits for its first server */

typedef int resolve(const char *node, const char *service, const struct addrinfo *hints,
                    struct addrinfo **out);

static int is_ours(const char *node) {
    size_t len = node ? strlen(node) : 0;
    return len > 5 && strcmp(node + len - 5, ".test") == 0;
}

static int read_address(const char *path, char *out, int size) {
    FILE *file = fopen(path, "re");
    if (file == NULL) return 0;
    int found = fgets(out, size, file) != NULL;
    fclose(file);
    return found;
}

int getaddrinfo(const char *node, const char *service, const struct addrinfo *hints, struct addrinfo **out) {
    const char *file = getenv("TORC_TEST_NAMES");
    if (!is_ours(node)) return ((resolve *)dlsym(RTLD_NEXT, "getaddrinfo"))(node, service, hints, out);
    char address[64];
    if (file && read_address(file, address, sizeof(address)))
        return ((resolve *)dlsym(RTLD_NEXT, "getaddrinfo"))(address, service, hints, out);
    sleep(TIMEOUT_S);
    return EAI_AGAIN;
}
