/*     count    seven bits in each byte, the lowest first; the high bit says that more follow
 *     number   a double, little-endian
 *     string   count, bytes
 *     value    its kind as a count, then nothing, a number, a string, or a count and values */
#include "common/search/wire.h"
#include <endian.h>

#define DEPTH_MAX 1024 /* explanations of scores nest twice as deep as their query */

void search_wire_put_count(struct buf *out, uint64_t count) {
    buf_reserve(out, 10);
    for (; count >= 0x80; count >>= 7)
        out->ptr[out->len++] = (char)(count | 0x80);
    out->ptr[out->len++] = (char)count;
}

void search_wire_put_number(struct buf *out, double number) {
    uint64_t bits;
    memcpy(&bits, &number, sizeof(bits));
    bits = htole64(bits);
    buf_append(out, &bits, sizeof(bits));
}

void search_wire_put_string(struct buf *out, struct slice string) {
    search_wire_put_count(out, string.len);
    buf_append_slice(out, string);
}

void search_wire_put_value(struct buf *out, struct search_value value) {
    search_wire_put_count(out, value.kind);
    if (value.kind == SEARCH_VALUE_NUMBER) search_wire_put_number(out, value.number);
    if (value.kind == SEARCH_VALUE_STRING) search_wire_put_string(out, search_value_slice(value));
    if (value.kind != SEARCH_VALUE_ARRAY) return;
    search_wire_put_count(out, value.len);
    for (uint32_t i = 0; i < value.len; i++)
        search_wire_put_value(out, value.items[i]);
}

static void set_broken(struct search_wire *in) {
    *in = (struct search_wire){SLICE(""), true};
}

static struct slice take(struct search_wire *in, size_t len) {
    if (len > in->rest.len) {
        set_broken(in);
        return in->rest;
    }
    struct slice taken = {in->rest.ptr, len};
    in->rest = (struct slice){taken.ptr + len, in->rest.len - len};
    return taken;
}

uint64_t search_wire_count(struct search_wire *in, uint64_t max) {
    uint64_t count = 0;
    for (unsigned shift = 0; shift < 64 && in->rest.len; shift += 7) {
        uint8_t byte = (uint8_t)*take(in, 1).ptr;
        count |= (uint64_t)(byte & 0x7f) << shift;
        if (count > max) break;
        if (byte < 0x80) return count;
    }
    set_broken(in);
    return 0;
}

double search_wire_number(struct search_wire *in) {
    uint64_t bits = 0;
    struct slice bytes = take(in, sizeof(bits));
    memcpy(&bits, bytes.ptr, bytes.len);
    bits = le64toh(bits);
    double number;
    memcpy(&number, &bits, sizeof(number));
    return number;
}

struct slice search_wire_string(struct search_wire *in) {
    return take(in, search_wire_count(in, UINT32_MAX));
}

/* Each item takes a byte, so the input's length bounds the items of all nested arrays together. */
static struct search_value read_value(struct search_wire *in, struct search_arena *arena, unsigned depth,
                                      size_t *items_left) {
    enum search_value_kind kind =
        search_wire_count(in, depth < DEPTH_MAX ? SEARCH_VALUE_ARRAY : SEARCH_VALUE_STRING);
    if (kind == SEARCH_VALUE_NUMBER) return search_value_number(search_wire_number(in));
    if (kind == SEARCH_VALUE_STRING) return search_value_string(search_wire_string(in));
    if (kind != SEARCH_VALUE_ARRAY) return (struct search_value){.kind = kind};
    size_t count = search_wire_count(in, *items_left);
    *items_left -= count;
    struct search_value *items = search_arena_alloc(arena, count * sizeof(*items));
    for (size_t i = 0; i < count; i++)
        items[i] = read_value(in, arena, depth + 1, items_left);
    return search_value_array(items, count);
}

struct search_value search_wire_value(struct search_wire *in, struct search_arena *arena) {
    size_t items_left = in->rest.len;
    return read_value(in, arena, 0, &items_left);
}
