/* Ranges, operators and fields of bits, on top of the kernels for whole bytes (common/kernels).
 *
 * Nothing is aligned and nothing beyond the last byte is touched.
 *
 *      first            last
 *      ▼                ▼
 *      ░░░▓▓▓▓▓ ▓▓▓▓▓▓▓▓ ▓▓▓░░░░░      ranges: whole bytes through the kernel, then what lies outside of the
 *                                      range in the two outer bytes is taken off or masked */
#include "server/ds/bits.h"
#include "common/base/panic.h"
#include "common/kernels/kernels.h"
#include "server/ds/pace.h"

#define COMBINE_BLOCK 8192 /* stays in the first-level cache while all sources pass over it */

/* --- counting --- */

uint64_t bits_count(const void *bytes, size_t len) {
    return kernels.count_bits(bytes, len);
}

/* Of the byte that holds bit `first`: the bits before it. Of the byte that holds `last`: those after it. */
static inline uint8_t mask_before(uint64_t first) {
    return (uint8_t)~(0xff >> (first & 7));
}
static inline uint8_t mask_after(uint64_t last) {
    return (uint8_t)(0x7f >> (last & 7));
}

uint64_t bits_count_range(const void *bytes, uint64_t first, uint64_t last) {
    const uint8_t *from = (const uint8_t *)bytes + (first >> 3), *to = (const uint8_t *)bytes + (last >> 3);
    uint64_t outside = (uint64_t)__builtin_popcount(*from & mask_before(first)) +
                       (uint64_t)__builtin_popcount(*to & mask_after(last));
    return bits_count(from, (size_t)(to - from) + 1) - outside;
}

/* --- searching --- */

int64_t bits_find(const void *bytes, size_t len, bool bit) {
    uint8_t skip = bit ? 0 : 0xff; /* bytes without the bit */
    size_t at = kernels.span(bytes, len, skip);
    if (at == len) return -1;
    unsigned found = ((const uint8_t *)bytes)[at] ^ skip; /* not 0 */
    return (int64_t)at * 8 + (__builtin_clz(found) - 24);
}

int64_t bits_find_range(const void *bytes, uint64_t first, uint64_t last, bool bit) {
    const uint8_t *base = bytes;
    uint64_t from = first >> 3, to = last >> 3;
    /* The outer bytes as they would be with the other bit outside of the range. */
    uint8_t head = bit ? base[from] & (uint8_t)~mask_before(first) : base[from] | mask_before(first);
    uint8_t tail = bit ? base[to] & (uint8_t)~mask_after(last) : base[to] | mask_after(last);
    if (from == to) {
        uint8_t only = bit ? head & tail : head | tail;
        int64_t at = bits_find(&only, 1, bit);
        return at < 0 ? -1 : (int64_t)(from * 8) + at;
    }
    int64_t at = bits_find(&head, 1, bit);
    if (at >= 0) return (int64_t)(from * 8) + at;
    at = bits_find(base + from + 1, to - from - 1, bit);
    if (at >= 0) return (int64_t)((from + 1) * 8) + at;
    at = bits_find(&tail, 1, bit);
    return at < 0 ? -1 : (int64_t)(to * 8) + at;
}

/* --- combining --- */

/* A part of the result: `len` bytes from offset `at` on. */
struct block {
    char *out;
    size_t at, len;
};

/* The bytes of the source that lie in the block. */
static struct slice part_of(struct slice source, struct block block) {
    if (source.len <= block.at) return SLICE("");
    size_t rest = source.len - block.at;
    return (struct slice){source.ptr + block.at, rest < block.len ? rest : block.len};
}

/* Writes `a op b` to `out`, which may be one of them. Operands and result are as if followed by zeros. */
static struct slice apply(enum kernel_op op, char *out, struct slice a, struct slice b) {
    size_t both = a.len < b.len ? a.len : b.len;
    kernels.combine(op, out, a.ptr, b.ptr, both);
    if (op == KERNEL_AND) return (struct slice){out, both};
    struct slice rest = op == KERNEL_AND_NOT || a.len > b.len ? a : b;
    if (rest.len > both && rest.ptr != out) memcpy(out + both, rest.ptr + both, rest.len - both);
    return (struct slice){out, rest.len};
}

/* Applies `op` from left to right. The result is in the block, or is the part of a single source. */
static struct slice apply_all(enum kernel_op op, struct block block, const struct slice *sources,
                              size_t count) {
    struct slice result = part_of(sources[0], block);
    for (size_t s = 1; s < count; s++)
        result = apply(op, block.out, result, part_of(sources[s], block));
    return result;
}

static struct slice set_in_one(struct block block, const struct slice *sources, size_t count) {
    char both_bytes[COMBINE_BLOCK], repeated_bytes[COMBINE_BLOCK];
    struct slice odd = part_of(sources[0], block), repeated = SLICE("");
    for (size_t s = 1; s < count; s++) {
        struct slice part = part_of(sources[s], block);
        if (s + 1 < count) { /* a bit that only the last source repeats is cleared by the XOR */
            struct slice both = apply(KERNEL_AND, s == 1 ? repeated_bytes : both_bytes, odd, part);
            repeated = apply(KERNEL_OR, repeated_bytes, repeated, both);
        }
        odd = apply(KERNEL_XOR, block.out, odd, part);
    }
    return apply(KERNEL_AND_NOT, block.out, odd, repeated);
}

static struct slice combine_block(enum bits_op op, struct block block, const struct slice *sources,
                                  size_t count) {
    struct slice first = part_of(sources[0], block);
    switch (op) {
    case BITS_AND: return apply_all(KERNEL_AND, block, sources, count);
    case BITS_OR: return apply_all(KERNEL_OR, block, sources, count);
    case BITS_XOR: return apply_all(KERNEL_XOR, block, sources, count);
    case BITS_DIFF: return apply_all(KERNEL_AND_NOT, block, sources, count);
    case BITS_DIFF1:
        return apply(KERNEL_AND_NOT, block.out, apply_all(KERNEL_OR, block, sources + 1, count - 1), first);
    case BITS_ANDOR:
        return apply(KERNEL_AND, block.out, apply_all(KERNEL_OR, block, sources + 1, count - 1), first);
    case BITS_ONE: return set_in_one(block, sources, count);
    case BITS_NOT:
        kernels.combine(KERNEL_NOT, block.out, first.ptr, first.ptr, first.len);
        memset(block.out + first.len, 0xff, block.len - first.len);
        return (struct slice){block.out, block.len};
    }
    panic("bit operator %d", (int)op);
}

void bits_combine(enum bits_op op, void *dst, size_t len, const struct slice *sources, size_t count) {
    must(count > 0 && (op != BITS_NOT || count == 1) && (!bits_op_needs_two(op) || count > 1));
    for (size_t at = 0; at < len; at += COMBINE_BLOCK) {
        struct block block = {(char *)dst + at, at, len - at < COMBINE_BLOCK ? len - at : COMBINE_BLOCK};
        struct slice result = combine_block(op, block, sources, count);
        if (result.ptr != block.out) memcpy(block.out, result.ptr, result.len);
        memset(block.out + result.len, 0, block.len - result.len);
        pace_bytes(block.len * count);
    }
}

/* --- numbers of any width --- */

/* A field touches at most nine bytes: eight make a word, and the ninth fills it up from below. */
uint64_t bits_load(const void *bytes, size_t len, uint64_t offset, unsigned width) {
    const uint8_t *base = bytes;
    uint64_t byte = offset >> 3;
    unsigned shift = offset & 7;
    uint64_t word = 0;
    uint8_t ninth = 0;
    if (byte < len) {
        size_t have = len - byte < 8 ? len - byte : 8;
        memcpy(&word, base + byte, have);
        word = __builtin_bswap64(word);
        if (len - byte > 8) ninth = base[byte + 8];
    }
    if (shift) word = word << shift | ninth >> (8 - shift);
    return word >> (64 - width);
}

void bits_store(void *bytes, uint64_t offset, unsigned width, uint64_t value) {
    uint8_t *at = (uint8_t *)bytes + (offset >> 3);
    unsigned shift = offset & 7;
    while (width) {
        unsigned room = 8 - shift, take = width < room ? width : room;
        uint8_t mask = (uint8_t)((0xff >> (8 - take)) << (room - take));
        uint8_t part = (uint8_t)(value >> (width - take) << (room - take));
        *at = (uint8_t)((*at & ~mask) | (part & mask));
        at++;
        width -= take;
        shift = 0;
    }
}
