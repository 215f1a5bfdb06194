/* Hexadecimal keeps the lines one word, which earlier releases pass over. */
#include "common/record/shared_proxy_options.h"
#include "common/record/applied.h"
#include <stdlib.h>

bool shared_proxy_options_have(struct slice name) {
    static const char *const names[] = {"atomic-multikey",
                                        "client-output-buffer-limit",
                                        "client-query-buffer-limit",
                                        "databases",
                                        "default-user",
                                        "fresh-reads-scope",
                                        "health-check-failures",
                                        "health-check-interval",
                                        "health-check-successes",
                                        "health-check-timeout",
                                        "hot-key-cache",
                                        "hot-key-cache-size",
                                        "hot-key-max-age",
                                        "hot-key-min-reads",
                                        "maxclients",
                                        "proto-max-bulk-len",
                                        "proxy-working-memory",
                                        "read-max-lag",
                                        "read-policy",
                                        "redis-version",
                                        "regional-interval",
                                        "regional-keys",
                                        "regional-max-age",
                                        "regional-memory",
                                        "regional-offline-after",
                                        "request-timeout",
                                        "require-script-checks",
                                        "server-user",
                                        "spread-publish",
                                        "strict-order",
                                        "timeout",
                                        "wait-for-keys"};
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++)
        if (slice_is(name, names[i])) return true;
    return false;
}

void shared_proxy_options_encode(struct slice lines, struct buf *out) {
    if (lines.len == 0) buf_append_char(out, '-');
    for (size_t i = 0; i < lines.len; i++)
        buf_printf(out, "%02x", (unsigned char)lines.ptr[i]);
}

bool shared_proxy_options_read(const struct record *r, struct buf *lines) {
    struct slice digits = applied_field(r, SHARED_PROXY_OPTIONS_FIELD);
    for (size_t i = 0; i + 1 < digits.len; i += 2)
        buf_append_char(lines, (char)strtoul((char[]){digits.ptr[i], digits.ptr[i + 1], '\0'}, NULL, 16));
    return digits.len > 0;
}
