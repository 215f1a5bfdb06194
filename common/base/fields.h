/* The encoding of what shards send for transactions and searches: numbers in groups of seven bits, lowest
 * first, and byte strings after their length. */
#ifndef TORC_BASE_FIELDS_H
#define TORC_BASE_FIELDS_H

#include "common/base/buf.h"
#include "common/base/mem.h"

/* What a buffer adds to used memory. */
static inline size_t buf_memory(const struct buf *b) {
    return b->ptr ? mem_good_size(b->cap + 1) : 0;
}

static inline void fields_put_number(struct buf *out, uint64_t number) {
    buf_reserve(out, 10);
    for (; number >= 0x80; number >>= 7)
        out->ptr[out->len++] = (char)(number | 0x80);
    out->ptr[out->len++] = (char)number;
}

static inline void fields_put_bytes(struct buf *out, struct slice bytes) {
    fields_put_number(out, bytes.len);
    buf_append_slice(out, bytes);
}

/* After a field that is damaged, all further ones are 0 or empty. */
struct fields {
    struct slice rest;
    bool damaged;
};

static inline void fields_fail(struct fields *in) {
    in->damaged = true;
    in->rest.len = 0;
}

static inline void fields_skip(struct fields *in, size_t bytes) {
    in->rest = (struct slice){in->rest.ptr + bytes, in->rest.len - bytes};
}

static inline uint64_t fields_number(struct fields *in, uint64_t max) {
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64 && in->rest.len; shift += 7) {
        uint8_t byte = (uint8_t)in->rest.ptr[0];
        fields_skip(in, 1);
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte & 0x80) continue;
        if (number <= max) return number;
        break;
    }
    fields_fail(in);
    return 0;
}

/* Borrowed from the input. */
static inline struct slice fields_bytes(struct fields *in) {
    size_t len = fields_number(in, in->rest.len);
    if (len > in->rest.len) fields_fail(in);
    if (in->damaged) return SLICE("");
    struct slice bytes = {in->rest.ptr, len};
    fields_skip(in, len);
    return bytes;
}

#endif
