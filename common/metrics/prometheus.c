/* A metrics page must be UTF-8, so names are escaped in two steps. First, invalid bytes and control
 * characters become \xHH and a backslash is doubled, which keeps distinct names distinct. Then
 * Prometheus's own escaping puts a backslash before each backslash and quote. */
#include "common/metrics/prometheus.h"
#include "common/metrics/hot_keys.h"
#define XXH_INLINE_ALL
#include <xxhash.h>

#define SHOWN_MAX 128 /* longer names are truncated */

void prometheus_head(struct buf *out, const char *name, const char *type, const char *help) {
    buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void prometheus_single(struct buf *out, const char *name, const char *type, const char *help, double value) {
    prometheus_head(out, name, type, help);
    buf_printf(out, "%s %.17g\n", name, value);
}

/* Returns the length of the UTF-8 character at `at`, or 0 if it is invalid, overlong or a surrogate. */
static size_t character(const unsigned char *at, size_t len) {
    size_t want = at[0] < 0x80   ? 1
                  : at[0] < 0xc2 ? 0
                  : at[0] < 0xe0 ? 2
                  : at[0] < 0xf0 ? 3
                  : at[0] < 0xf5 ? 4
                                 : 0;
    if (want > len) return 0;
    for (size_t i = 1; i < want; i++)
        if ((at[i] & 0xc0) != 0x80) return 0;
    if (at[0] == 0xe0 && at[1] < 0xa0) return 0;
    if (at[0] == 0xed && at[1] > 0x9f) return 0;
    if (at[0] == 0xf0 && at[1] < 0x90) return 0;
    if (at[0] == 0xf4 && at[1] > 0x8f) return 0;
    return want;
}

void prometheus_label(struct buf *out, struct slice name) {
    size_t len = name.len <= SHOWN_MAX ? name.len : SHOWN_MAX - 20;
    for (size_t i = 0; i < len;) {
        const unsigned char *at = (const unsigned char *)name.ptr + i;
        size_t bytes = character(at, len - i);
        if (bytes == 0 || *at < ' ' || *at == 0x7f) {
            buf_printf(out, "\\\\x%02x", *at);
            i++;
            continue;
        }
        if (*at == '"')
            buf_append_str(out, "\\\"");
        else if (*at == '\\')
            buf_append_str(out, "\\\\\\\\");
        else
            buf_append(out, at, bytes);
        i += bytes;
    }
    if (len < name.len) buf_printf(out, "...%016llx", (unsigned long long)XXH3_64bits(name.ptr, name.len));
}

void prometheus_hot_keys(struct buf *out, const char *name, const char *help, const char *label,
                         const struct hot_key_found *keys, size_t count) {
    prometheus_head(out, name, "gauge", help);
    for (size_t i = 0; i < count; i++) {
        buf_printf(out, "%s{%s=\"", name, label);
        prometheus_label(out, keys[i].name);
        buf_printf(out, "\",db=\"%d\"} %llu\n", keys[i].db_index, (unsigned long long)keys[i].uses);
    }
}
