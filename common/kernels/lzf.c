/* The format is a sequence of tokens:
 *
 *      000nnnnn                        n + 1 literal bytes follow
 *      nnnhhhhh          llllllll      copy n + 2 bytes from h·256 + l + 1 bytes back in the output
 *      111hhhhh nnnnnnnn llllllll      the same, with n + 9 bytes
 *
 * liblzf compares and copies single bytes, has a table that exceeds the first-level cache, and needs its
 * whole input at once. Here a copy has a fixed width wherever the buffers have room for it, and the next
 * token overwrites the excess. */
#include "common/kernels/lzf.h"
#include <endian.h>
#include <string.h>

#define LITERALS_MAX 32
#define WORD_BYTES   8
#define MATCH_LONG   9 /* from which a token has three bytes */
#define MATCH_MAX    264
#define DISTANCE_MAX 8192
#define TABLE_BITS   13
#define COPY_BYTES   16

/* --- encoding --- */

static inline uint64_t word_at(const uint8_t *at) {
    uint64_t word;
    memcpy(&word, at, sizeof(word));
    return le64toh(word);
}

/* Of the first three bytes. */
static inline size_t hash_of(uint64_t word) {
    return (uint32_t)word * (0x3779b1u << 8) >> (32 - TABLE_BITS);
}

/* `difference` is that of the first words. */
static inline size_t match_length(const uint8_t *a, const uint8_t *b, uint64_t difference, size_t limit) {
    size_t len = 0;
    while (difference == 0 && (len += WORD_BYTES) + WORD_BYTES <= limit)
        difference = word_at(a + len) ^ word_at(b + len);
    if (difference) return len + (size_t)__builtin_ctzll(difference) / 8;
    while (len < limit && a[len] == b[len])
        len++;
    return len;
}

/* `room` bytes may be touched on both sides. */
static inline void copy_literals(uint8_t *to, const uint8_t *from, size_t count, size_t room) {
    if (__builtin_expect(room >= LITERALS_MAX, 1)) {
        memcpy(to, from, COPY_BYTES);
        if (count > COPY_BYTES) memcpy(to + COPY_BYTES, from + COPY_BYTES, COPY_BYTES);
    } else {
        for (size_t i = 0; i < count; i++)
            to[i] = from[i];
    }
}

static inline size_t smaller(size_t a, size_t b) {
    return a < b ? a : b;
}

struct output {
    uint8_t *at, *end;
};

static inline bool put_literals(struct output *o, const uint8_t *from, const uint8_t *to,
                                const uint8_t *end) {
    while (from < to) {
        size_t count = smaller((size_t)(to - from), LITERALS_MAX), room = (size_t)(o->end - o->at);
        if (count >= room) return false;
        *o->at = (uint8_t)(count - 1);
        copy_literals(o->at + 1, from, count, smaller(room - 1, (size_t)(end - from)));
        o->at += 1 + count;
        from += count;
    }
    return true;
}

static inline bool put_match(struct output *o, size_t distance, size_t len) {
    size_t bytes = len < MATCH_LONG ? 2 : 3;
    if (bytes > (size_t)(o->end - o->at)) return false;
    o->at[0] = (uint8_t)((smaller(len, MATCH_LONG) - 2) << 5 | (distance - 1) >> 8);
    o->at[1] = (uint8_t)(len - MATCH_LONG);
    o->at[bytes - 1] = (uint8_t)(distance - 1);
    o->at += bytes;
    return true;
}

/* The table has the latest position of each hash, modulo the window. So even an outdated entry names a place
 * inside the window, and the comparison of the bytes is the only branch. Each step loads before it stores,
 * because a processor that does not speculate past stores would wait for the hash. */
__attribute__((flatten)) size_t lzf_encode(const void *bytes, size_t len, void *out, size_t capacity) {
    const uint8_t *in = bytes;
    struct output o = {out, (uint8_t *)out + capacity};
    uint16_t table[1 << TABLE_BITS];
    size_t mask = 255, done = 0;
    while (mask < 4 * len && mask < (1 << TABLE_BITS) - 1)
        mask = 2 * mask + 1;
    memset(table, 0, (mask + 1) * sizeof(*table));
    uint64_t word = len > WORD_BYTES ? word_at(in + 1) : 0;
    size_t hash = hash_of(word) & mask;
    for (size_t at = 1; at + WORD_BYTES < len;) {
        size_t distance = (at - 1 - table[hash]) % DISTANCE_MAX + 1;
        uint64_t difference = word ^ word_at(in + at - distance);
        word = word_at(in + at + 1);
        table[hash] = (uint16_t)at;
        if (__builtin_expect((difference & 0xffffff) != 0, 1)) {
            hash = hash_of(word) & mask;
            at++;
            continue;
        }
        size_t match = match_length(in + at - distance, in + at, difference, smaller(len - at, MATCH_MAX));
        if (!put_literals(&o, in + done, in + at, in + len) || !put_match(&o, distance, match)) return 0;
        done = at += match;
        if (at + WORD_BYTES >= len) break;
        uint64_t before = word_at(in + at - 2);
        word = word_at(in + at);
        hash = hash_of(word) & mask;
        table[hash_of(before) & mask] = (uint16_t)(at - 2);
        table[hash_of(before >> 8) & mask] = (uint16_t)(at - 1);
    }
    return put_literals(&o, in + done, in + len, in + len) ? (size_t)(o.at - (uint8_t *)out) : 0;
}

/* --- decoding --- */

/* A match that is longer than its distance repeats its own bytes. */
static inline void copy_match(uint8_t *to, size_t distance, size_t len, size_t room) {
    const uint8_t *from = to - distance;
    if (room >= len + COPY_BYTES && distance >= smaller(len, COPY_BYTES)) {
        for (size_t i = 0; i < len; i += COPY_BYTES) {
            uint8_t block[COPY_BYTES];
            memcpy(block, from + i, COPY_BYTES);
            memcpy(to + i, block, COPY_BYTES);
        }
    } else if (distance == 1) {
        memset(to, *from, len);
    } else {
        for (size_t i = 0; i < len; i++)
            to[i] = from[i];
    }
}

bool lzf_decode_part(const uint8_t **in, const uint8_t *in_end, void *out, size_t out_len, size_t *filled) {
    const uint8_t *at = *in;
    size_t done = *filled;
    for (size_t len; at < in_end; done += len) {
        size_t first = *at, left = (size_t)(in_end - at) - 1, room = out_len - done;
        if (first < LITERALS_MAX) {
            len = first + 1;
            if (len > left) break;
            if (len > room) return false;
            copy_literals((uint8_t *)out + done, at + 1, len, smaller(left, room));
            at += 1 + len;
            continue;
        }
        len = (first >> 5) + 2;
        if (left < (len == MATCH_LONG ? 2 : 1)) break;
        if (len == MATCH_LONG) len += *++at;
        size_t distance = ((first & 31) << 8 | at[1]) + 1;
        if (len > room || distance > done) return false;
        copy_match((uint8_t *)out + done, distance, len, room);
        at += 2;
    }
    *in = at;
    *filled = done;
    return true;
}

bool lzf_decode(const void *bytes, size_t len, void *out, size_t out_len) {
    const uint8_t *at = bytes, *end = at + len;
    size_t filled = 0;
    return lzf_decode_part(&at, end, out, out_len, &filled) && at == end && filled == out_len;
}
