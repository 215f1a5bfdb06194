/* Some of these differ from what their names promise elsewhere, and have to: keys that twemproxy stored are
 * to be found by us. All of it was learned by watching where twemproxy's keys lie:
 *
 *   fnv1a_64            multiplies 32 bits by the low half of the 64-bit prime
 *   crc16               is never cut to 16 bits
 *   crc32               is 15 bits of the upper half of the CRC; crc32a is all of it
 *   fnv*, one_at_a_time take bytes as signed numbers, which tells for bytes of 128 and more
 *   jenkins             is lookup3's hashlittle with the initial value 13
 *   murmur              is MurmurHash2, its seed a multiple of the length */
#include "proxy/hashing/key_hash.h"
#include "common/base/crc.h"
#include "common/base/murmur.h"
#include "common/base/panic.h"
#include <openssl/evp.h>
#include <openssl/provider.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#define FNV_32_START 2166136261u
#define FNV_32_PRIME 16777619u
#define FNV_64_START 0xcbf29ce484222325u
#define FNV_64_PRIME 0x100000001b3u

static uint32_t load_32(const unsigned char *at) {
    return (uint32_t)at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}

static uint32_t signed_byte(struct slice key, size_t i) {
    return (uint32_t)(int32_t)(signed char)key.ptr[i];
}

/* MD5 of a context of our own: where a system forbids it (FIPS), it is forbidden as a protection, and here it
 * protects nothing. Made by the first thread that needs it; it stays as long as the process. */
static const EVP_MD *md5_method(void) {
    static EVP_MD *method; /* atomic */
    EVP_MD *known = __atomic_load_n(&method, __ATOMIC_ACQUIRE), *none = NULL;
    if (likely(known != NULL)) return known;
    OSSL_LIB_CTX *context = OSSL_LIB_CTX_new();
    must(context && OSSL_PROVIDER_load(context, "default"));
    EVP_MD *made = EVP_MD_fetch(context, "MD5", NULL);
    must(made);
    return __atomic_compare_exchange_n(&method, &none, made, false, __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE)
               ? made
               : none;
}

void key_hash_md5(struct slice bytes, uint32_t words[4]) {
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    must(EVP_Digest(bytes.ptr, bytes.len, digest, &len, md5_method(), NULL) == 1 && len == 16);
    for (unsigned i = 0; i < 4; i++)
        words[i] = load_32(digest + 4 * i);
}

static uint32_t md5(struct slice key) {
    uint32_t words[4];
    key_hash_md5(key, words);
    return words[0];
}

static uint32_t xxh3(struct slice key) {
    return (uint32_t)(XXH3_64bits(key.ptr, key.len) >> 32);
}

static uint32_t fnv1a(struct slice key, uint32_t hash, uint32_t prime) {
    for (size_t i = 0; i < key.len; i++)
        hash = (hash ^ signed_byte(key, i)) * prime;
    return hash;
}

static uint32_t fnv1_32(struct slice key) {
    uint32_t hash = FNV_32_START;
    for (size_t i = 0; i < key.len; i++)
        hash = hash * FNV_32_PRIME ^ signed_byte(key, i);
    return hash;
}

static uint32_t fnv1_64(struct slice key) {
    uint64_t hash = FNV_64_START;
    for (size_t i = 0; i < key.len; i++)
        hash = hash * FNV_64_PRIME ^ (uint64_t)(int64_t)(signed char)key.ptr[i];
    return (uint32_t)hash;
}

static uint32_t crc_16(struct slice key) {
    uint32_t sum = 0;
    for (size_t i = 0; i < key.len; i++) {
        unsigned char byte = (unsigned char)(sum >> 8 ^ (unsigned char)key.ptr[i]);
        sum = sum << 8 ^ crc16(&byte, 1);
    }
    return sum;
}

/* Half a byte at a time, with the reflected polynomial. */
static uint32_t crc_32(struct slice key) {
    static const uint32_t steps[16] = {0x00000000, 0x1db71064, 0x3b6e20c8, 0x26d930ac, 0x76dc4190, 0x6b6b51f4,
                                       0x4db26158, 0x5005713c, 0xedb88320, 0xf00f9344, 0xd6d6a3e8, 0xcb61b38c,
                                       0x9b64c2b0, 0x86d3d2d4, 0xa00ae278, 0xbdbdf21c};
    uint32_t sum = 0xffffffff;
    for (size_t i = 0; i < key.len; i++) {
        sum ^= (unsigned char)key.ptr[i];
        sum = sum >> 4 ^ steps[sum & 15];
        sum = sum >> 4 ^ steps[sum & 15];
    }
    return ~sum;
}

static uint32_t turn(uint32_t word, int bits) {
    return word << bits | word >> (32 - bits);
}

static uint32_t jenkins(struct slice key) {
    static const int mixes[6] = {4, 6, 8, 16, 19, 4}, ends[7] = {14, 11, 25, 16, 4, 14, 24};
    const unsigned char *at = (const unsigned char *)key.ptr;
    unsigned char last[12] = {0};
    size_t left = key.len;
    uint32_t s[3]; /* lookup3 calls them a, b and c */
    s[0] = s[1] = s[2] = 0xdeadbeef + (uint32_t)left + 13;
    for (; left > 12; at += 12, left -= 12) {
        for (unsigned i = 0; i < 3; i++)
            s[i] += load_32(at + 4 * i);
        for (unsigned i = 0; i < 6; i++) { /* a-=c a^=c<<4 c+=b, and so on round */
            uint32_t *a = &s[i % 3], *b = &s[(i + 1) % 3], *c = &s[(i + 2) % 3];
            *a = (*a - *c) ^ turn(*c, mixes[i]);
            *c += *b;
        }
    }
    if (left == 0) return s[2];
    memcpy(last, at, left);
    for (unsigned i = 0; i < 3; i++)
        s[i] += load_32(last + 4 * i);
    for (unsigned i = 0; i < 7; i++) { /* c^=b c-=b<<14, a^=c a-=c<<11, and so on round */
        uint32_t *to = &s[(i + 2) % 3], from = s[(i + 1) % 3];
        *to = (*to ^ from) - turn(from, ends[i]);
    }
    return s[2];
}

static uint32_t one_at_a_time(struct slice key) {
    uint32_t hash = 0;
    for (size_t i = 0; i < key.len; i++) {
        hash += signed_byte(key, i);
        hash += hash << 10;
        hash ^= hash >> 6;
    }
    hash += hash << 3;
    hash ^= hash >> 11;
    return hash + (hash << 15);
}

uint32_t key_hash(enum key_hash how, struct slice key) {
    switch (how) {
    case KEY_HASH_MD5: return md5(key);
    case KEY_HASH_FNV1A_64: return fnv1a(key, (uint32_t)FNV_64_START, (uint32_t)FNV_64_PRIME);
    case KEY_HASH_FNV1_64: return fnv1_64(key);
    case KEY_HASH_FNV1A_32: return fnv1a(key, FNV_32_START, FNV_32_PRIME);
    case KEY_HASH_FNV1_32: return fnv1_32(key);
    case KEY_HASH_CRC16: return crc_16(key);
    case KEY_HASH_CRC32: return crc_32(key) >> 16 & 0x7fff;
    case KEY_HASH_CRC32A: return crc_32(key);
    case KEY_HASH_MURMUR: return murmur32(key, 0xdeadbeefu * (uint32_t)key.len);
    case KEY_HASH_JENKINS: return jenkins(key);
    case KEY_HASH_ONE_AT_A_TIME: return one_at_a_time(key);
    default: return xxh3(key);
    }
}
