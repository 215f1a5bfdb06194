/* SipHash-1-3, the hash of Valkey's Bloom filters (see bloom_valkey.h). */
#include "server/types/bloom/bloom_valkey.h"
#include "common/base/murmur.h"

static uint64_t rotate(uint64_t word, int bits) {
    return word << bits | word >> (64 - bits);
}

static void absorb(uint64_t v[4], uint64_t word) {
    v[3] ^= word;
    v[0] += v[1];
    v[2] += v[3];
    v[1] = rotate(v[1], 13) ^ v[0];
    v[3] = rotate(v[3], 16) ^ v[2];
    v[0] = rotate(v[0], 32) + v[3];
    v[2] += v[1];
    v[1] = rotate(v[1], 17) ^ v[2];
    v[3] = rotate(v[3], 21) ^ v[0];
    v[2] = rotate(v[2], 32);
    v[0] ^= word;
}

/* Rust hashes a slice as its length in eight bytes, and then its contents. */
uint64_t bloom_valkey_hash(const void *bitmap, size_t key, struct slice item) {
    uint64_t k[2], word, total = item.len + 8;
    memcpy(k, (const char *)bitmap + BLOOM_VALKEY_SEED_AT + key * sizeof(k), sizeof(k));
    uint64_t v[4] = {k[0] ^ 0x736f6d6570736575u, k[1] ^ 0x646f72616e646f6du, k[0] ^ 0x6c7967656e657261u,
                     k[1] ^ 0x7465646279746573u};
    absorb(v, item.len);
    for (; item.len >= 8; item.ptr += 8, item.len -= 8) {
        memcpy(&word, item.ptr, sizeof(word));
        absorb(v, word);
    }
    absorb(v, total << 56 | murmur_tail(item));
    v[2] ^= 0xff;
    for (int i = 0; i < 3; i++)
        absorb(v, 0);
    return v[0] ^ v[1] ^ v[2] ^ v[3];
}
