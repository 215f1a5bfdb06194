/* A growable byte string that doubles. One byte beyond cap is always there for the terminator that buf_cstr
 * writes, so the terminator never costs a growth of its own. */
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#define CAP_MIN      63 /* with the terminator's byte, one 64-byte class */
#define RECYCLED_MAX (64 * 1024)

void buf_deinit(struct buf *b) {
    mem_free(b->ptr);
    *b = (struct buf){0};
}

void buf_grow(struct buf *b, size_t more) {
    must(more < SIZE_MAX / 4 - b->len);
    size_t cap = b->cap * 2 > b->len + more ? b->cap * 2 : b->len + more;
    if (cap < CAP_MIN) cap = CAP_MIN;
    b->ptr = mem_realloc(b->ptr, cap + 1);
    b->cap = cap;
}

void buf_append(struct buf *b, const void *bytes, size_t len) {
    buf_reserve(b, len);
    if (len) memcpy(b->ptr + b->len, bytes, len);
    b->len += len;
}

void buf_append_slice(struct buf *b, struct slice s) {
    buf_append(b, s.ptr, s.len);
}

void buf_append_str(struct buf *b, const char *text) {
    buf_append(b, text, strlen(text));
}

void buf_append_char(struct buf *b, char c) {
    buf_reserve(b, 1);
    b->ptr[b->len++] = c;
}

/* Appends the conversion whose text begins at `at`, after the percent sign. Returns the rest of the format,
 * or NULL if it is left to libc. */
static const char *append_conversion(struct buf *b, const char *at, va_list *args) {
    _Static_assert(sizeof(long) == sizeof(long long) && sizeof(long) == sizeof(size_t),
                   "one type of wide integers");
    if (*at == '%') {
        buf_append_char(b, '%');
        return at + 1;
    }
    if (*at == 's') {
        const char *text = va_arg(*args, const char *);
        if (text == NULL) return NULL;
        buf_append_str(b, text);
        return at + 1;
    }
    char digits[NUM_FIXED_CHARS_MAX];
    size_t len = 0, wide = *at == 'z' ? 1 : *at == 'l' ? 1 + (size_t)(at[1] == 'l') : 0;
    at += wide;
    if (*at == 'd') {
        len = num_format_int64(digits, wide ? va_arg(*args, long) : va_arg(*args, int));
    } else if (*at == 'u') {
        len = num_format_uint64(digits, wide ? va_arg(*args, unsigned long) : va_arg(*args, unsigned));
    } else if (*at == '.' && isdigit((unsigned char)at[1]) && at[2] == 'f') {
        len = num_format_fixed(digits, va_arg(*args, double), at[1] - '0');
        at += 2;
    }
    buf_append(b, digits, len);
    return len ? at + 1 : NULL;
}

/* INFO and CLIENT LIST are hundreds of plain conversions, for which libc is several times slower. */
static bool append_plain_format(struct buf *b, const char *fmt, va_list *args) {
    while (fmt) {
        if (*fmt == '\0') return true;
        if (*fmt == '%') {
            fmt = append_conversion(b, fmt + 1, args);
        } else if (fmt[1] == '\0' || fmt[1] == '%' ||
                   fmt[2] == '\0') { /* a separator, or the end of a line */
            buf_append_char(b, *fmt++);
        } else {
            const char *percent = strchrnul(fmt, '%');
            buf_append(b, fmt, (size_t)(percent - fmt));
            fmt = percent;
        }
    }
    return false;
}

void buf_vprintf(struct buf *b, const char *fmt, va_list args) {
    buf_reserve(b, 1);
    size_t start = b->len;
    va_list again;
    va_copy(again, args);
    bool done = append_plain_format(b, fmt, &again);
    va_end(again);
    if (done) {
        b->ptr[b->len] = '\0';
        return;
    }
    b->len = start;
    va_copy(again, args);
    size_t room = b->cap - b->len + 1; /* the terminator's byte counts for vsnprintf */
    int len = vsnprintf(b->ptr + b->len, room, fmt, args);
    must(len >= 0);
    if ((size_t)len >= room) {
        buf_reserve(b, (size_t)len);
        vsnprintf(b->ptr + b->len, (size_t)len + 1, fmt, again);
    }
    va_end(again);
    b->len += (size_t)len;
}

void buf_printf(struct buf *b, const char *fmt, ...) {
    va_list args;
    va_start(args, fmt);
    buf_vprintf(b, fmt, args);
    va_end(args);
}

void buf_append_quoted(struct buf *b, const void *bytes, size_t len) {
    static const char plain[] = "\n\r\t\a\b\\\"", letter[] = "nrtab\\\"";
    const unsigned char *at = bytes;
    buf_reserve(b, len + 2);
    buf_append_char(b, '"');
    for (size_t i = 0; i < len; i++) {
        const char *special = at[i] ? strchr(plain, at[i]) : NULL;
        if (special) {
            char escape[2] = {'\\', letter[special - plain]};
            buf_append(b, escape, 2);
        } else if (at[i] >= 0x20 && at[i] < 0x7f) {
            buf_append_char(b, (char)at[i]);
        } else {
            buf_printf(b, "\\x%02x", at[i]);
        }
    }
    buf_append_char(b, '"');
}

void buf_clear(struct buf *b) {
    b->len = 0;
}

void buf_recycle(struct buf *b) {
    b->len = 0;
    if (unlikely(b->cap > RECYCLED_MAX)) buf_deinit(b);
}

const char *buf_cstr(struct buf *b) {
    if (b->ptr == NULL) return "";
    b->ptr[b->len] = '\0';
    return b->ptr;
}
