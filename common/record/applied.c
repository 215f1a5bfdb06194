/* Finds and replaces the line among the record's `others` (see applied.h). */
#include "common/record/applied.h"
#include "common/base/panic.h"

#define START "applied "

/* The whole line, with its line break. */
static struct slice find_line(const struct record *r) {
    for (struct slice rest = buf_slice(&r->others); rest.len;) {
        const char *end = memchr(rest.ptr, '\n', rest.len);
        must(end != NULL);
        struct slice line = {rest.ptr, (size_t)(end + 1 - rest.ptr)};
        if (line.len > strlen(START) && memcmp(line.ptr, START, strlen(START)) == 0) return line;
        rest = (struct slice){end + 1, rest.len - line.len};
    }
    return SLICE("");
}

struct slice applied_text(const struct record *r) {
    struct slice line = find_line(r);
    return line.len ? (struct slice){line.ptr + strlen(START), line.len - strlen(START) - 1} : line;
}

bool applied_is_valid(struct slice text) {
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] < ' ' || text.ptr[i] > '~') return false;
    return text.len > 0 && text.len <= APPLIED_TEXT_MAX;
}

void applied_set(struct record *r, struct slice text) {
    struct slice old = find_line(r);
    must(applied_is_valid(text));
    if (old.len) {
        size_t at = (size_t)(old.ptr - r->others.ptr);
        r->others.len -= old.len;
        memmove(r->others.ptr + at, old.ptr + old.len, r->others.len - at);
    }
    buf_printf(&r->others, START "%.*s\n", slice_shown(text), text.ptr);
}
