/* A metrics page must be UTF-8, so names are escaped in two steps. First, invalid bytes and control
 * characters become \xHH and a backslash is doubled, which keeps distinct names distinct. Then
 * Prometheus's own escaping puts a backslash before each backslash and quote. */
#include "common/metrics/prometheus.h"
#include "common/base/unicode.h"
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

void prometheus_label(struct buf *out, struct slice name) {
    size_t len = name.len <= SHOWN_MAX ? name.len : SHOWN_MAX - 20;
    for (size_t i = 0; i < len;) {
        const unsigned char *at = (const unsigned char *)name.ptr + i;
        struct slice rest = {name.ptr + i, len - i};
        size_t bytes = unicode_next(&rest) < UNICODE_INVALID ? len - i - rest.len : 0;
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
