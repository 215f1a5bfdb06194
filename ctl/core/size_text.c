/* The arithmetic is in integers, because all machines must get the same bytes from one file. */
#include "ctl/core/size_text.h"
#include "common/base/num.h"
#include <ctype.h>

#define FRACTION_SCALE_MAX 1000000

/* Returns 0 for an unknown unit. */
static int64_t unit_bytes(struct slice unit) {
    static const char prefixes[] = {'k', 'm', 'g', 't'};
    if (unit.len == 0 || slice_is(unit, "b")) return 1;
    struct slice suffix = {unit.ptr + 1, unit.len - 1};
    if (suffix.len && !slice_is(suffix, "b") && !slice_is(suffix, "i") && !slice_is(suffix, "ib")) return 0;
    int64_t bytes = 1;
    for (size_t i = 0; i < sizeof(prefixes); i++) {
        bytes *= suffix.len ? 1024 : 1000;
        if (tolower((unsigned char)unit.ptr[0]) == prefixes[i]) return bytes;
    }
    return 0;
}

bool size_text_parse(struct slice text, int64_t *bytes) {
    const char *at = text.ptr, *end = text.ptr + text.len;
    int64_t whole, fraction = 0, scale = 1;
    while (at < end && isdigit((unsigned char)*at))
        at++;
    if (!num_parse_memory(text.ptr, (size_t)(at - text.ptr), &whole)) return false;
    if (at < end && *at == '.') {
        for (at++; at < end && isdigit((unsigned char)*at) && scale < FRACTION_SCALE_MAX; at++, scale *= 10)
            fraction = fraction * 10 + (*at - '0');
        if (scale == 1) return false;
    }
    if (end - at > 1 && *at == ' ') at++;
    int64_t unit = unit_bytes((struct slice){at, (size_t)(end - at)});
    if (unit == 0 || (unit == 1 && scale > 1)) return false;
    return !__builtin_mul_overflow(whole, unit, &whole) &&
           !__builtin_add_overflow(whole, fraction * unit / scale, bytes);
}

/* Only the programs know their options. The name keeps a password or a file's name from being changed. */
static bool may_take_size(const char *option) {
    static const char *const parts[] = {"memory", "maxdisk", "-buffer", "-bytes",
                                        "-size",  "-len",    "-value",  "-larger-than"};
    for (size_t i = 0; i < sizeof(parts) / sizeof(*parts); i++)
        if (strcasestr(option, parts[i])) return true;
    return false;
}

static bool append_as_bytes(struct slice text, struct buf *out) {
    int64_t bytes;
    if (num_parse_memory(text.ptr, text.len, &bytes) || !size_text_parse(text, &bytes)) return false;
    buf_printf(out, "%lld", (long long)bytes);
    return true;
}

void size_text_translate(const char *option, const char *value, struct buf *out) {
    if (!may_take_size(option)) {
        buf_append_str(out, value);
        return;
    }
    if (append_as_bytes(slice_of(value), out)) return;
    while (*value) { /* client-output-buffer-limit has several sizes */
        struct slice word = {value, *value == ' ' ? 1 : strcspn(value, " ")};
        if (!append_as_bytes(word, out)) buf_append_slice(out, word);
        value += word.len;
    }
}
