/* See compressed.h. A dictionary holds fragments of users' values, so it is erased before it is freed. */
#include "server/value/compressed.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/prefetch.h"
#include <lz4.h>

#define CACHE_LINE_BYTES ((size_t)64)
#define ADDRESS_BITS     48
#define ADDRESS_MASK     (((uint64_t)1 << ADDRESS_BITS) - 1)

struct dictionary *dictionary_create(struct slice bytes) {
    must(bytes.len <= DICTIONARY_BYTES_MAX);
    struct dictionary *d = mem_zalloc(sizeof(*d));
    must((uintptr_t)d <= ADDRESS_MASK);
    d->holders = DICTIONARY_HOLDER;
    d->len = bytes.len;
    memcpy(d->bytes, bytes.ptr, bytes.len);
    return d;
}

void dictionary_hold(struct dictionary *d) {
    __atomic_add_fetch(&d->holders, DICTIONARY_HOLDER, __ATOMIC_RELAXED);
}

static void let_go(struct dictionary *d, uint64_t holders) {
    if (__atomic_sub_fetch(&d->holders, holders, __ATOMIC_ACQ_REL) > 0) return;
    explicit_bzero(d->bytes, d->len);
    mem_free_sized(d, sizeof(*d));
}

void dictionary_release(struct dictionary *d) {
    let_go(d, DICTIONARY_HOLDER);
}

uint64_t dictionary_values(const struct dictionary *d) {
    return __atomic_load_n(&d->holders, __ATOMIC_RELAXED) % DICTIONARY_HOLDER;
}

static uint64_t header_of(const struct entry *e) {
    uint64_t header;
    memcpy(&header, entry_payload(e), sizeof(header));
    return header;
}

struct dictionary *compressed_dictionary(const struct entry *e) {
    return (struct dictionary *)(uintptr_t)(header_of(e) & ADDRESS_MASK);
}

size_t compressed_len(const struct entry *e) {
    return header_of(e) >> ADDRESS_BITS;
}

void compressed_decode(const struct entry *e, char *out) {
    /* A batch prefetches only the start of an entry, and the decoder would wait for each further line in
     * turn. */
    for (size_t at = CACHE_LINE_BYTES; at < e->size; at += CACHE_LINE_BYTES)
        prefetch(entry_payload(e) + at);
    prefetch(entry_payload(e) + e->size - 1);
    const struct dictionary *d = compressed_dictionary(e);
    int len = (int)compressed_len(e);
    int decoded =
        LZ4_decompress_safe_usingDict(entry_payload(e) + COMPRESSED_HEADER_BYTES, out,
                                      e->size - COMPRESSED_HEADER_BYTES, len, d->bytes, (int)d->len);
    must(decoded == len);
}

void compressed_fill(struct entry *e, struct dictionary *d, size_t len, struct slice block) {
    must(len <= UINT16_MAX && e->size == COMPRESSED_HEADER_BYTES + block.len);
    uint64_t header = (uint64_t)len << ADDRESS_BITS | (uintptr_t)d;
    memcpy(entry_payload(e), &header, sizeof(header));
    memcpy(entry_payload(e) + COMPRESSED_HEADER_BYTES, block.ptr, block.len);
    compressed_hold(e);
}

void compressed_hold(const struct entry *e) {
    struct dictionary *d = compressed_dictionary(e);
    __atomic_add_fetch(&d->original_bytes, compressed_len(e), __ATOMIC_RELAXED);
    __atomic_add_fetch(&d->stored_bytes, e->size, __ATOMIC_RELAXED);
    __atomic_add_fetch(&d->holders, 1, __ATOMIC_RELAXED);
}

void compressed_release(const struct entry *e) {
    struct dictionary *d = compressed_dictionary(e);
    __atomic_sub_fetch(&d->original_bytes, compressed_len(e), __ATOMIC_RELAXED);
    __atomic_sub_fetch(&d->stored_bytes, e->size, __ATOMIC_RELAXED);
    let_go(d, 1);
}
