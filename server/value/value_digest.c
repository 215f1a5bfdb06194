/* Both digests go over the same pieces (see value_digest.h). */
#include "server/value/value_digest.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/sha1.h"

#define REDIS_MODULE_NUMBER 5

struct piece_digest {
    const struct digest_ops *ops;
    void *digest;
};

/* --- the fast digest --- */

static void add_piece(void *arg, const void *piece) {
    const struct piece_digest *p = arg;
    p->ops->piece(p->digest, piece);
}

void value_digest_add(struct value_digest *d, const struct entry *e) {
    value_each_piece(e, add_piece, &(struct piece_digest){&type_of(e)->digest, d});
}

uint64_t value_digest_end(struct value_digest *d, int db_index, struct slice name, enum value_type type,
                          int64_t deadline_ms) {
    must(d->run == NULL);
    return DIGEST_NUMBERS(d, digest_bytes(d, name), (uint64_t)db_index << 8 | type, (uint64_t)deadline_ms,
                          d->chain, d->sum);
}

void value_digest_drop(struct value_digest *d) {
    mem_free(d->run);
    d->run = NULL;
}

static XXH3_state_t *run_state(const struct value_digest *d) {
    return (XXH3_state_t *)(void *)(d->run + -(uintptr_t)d->run % alignof(XXH3_state_t));
}

void digest_run(struct value_digest *d, struct slice bytes, bool last) {
    if (d->run == NULL && last) {
        d->chain = digest_bytes(d, bytes);
        return;
    }
    if (d->run == NULL) {
        d->run = mem_zalloc(sizeof(XXH3_state_t) + alignof(XXH3_state_t));
        XXH3_64bits_reset_withSeed(run_state(d), d->seed);
    }
    XXH3_64bits_update(run_state(d), bytes.ptr, bytes.len);
    if (!last) return;
    d->chain = XXH3_64bits_digest(run_state(d));
    value_digest_drop(d);
}

/* --- Redis's DEBUG DIGEST --- */

static void sha1_of(const void *bytes, size_t len, unsigned char out[DIGEST_BYTES]) {
    struct sha1 s;
    sha1_init(&s);
    sha1_update(&s, bytes, len);
    sha1_final(&s, out);
}

void redis_digest_blend(unsigned char *digest, const void *bytes, size_t len) {
    unsigned char piece[DIGEST_BYTES];
    sha1_of(bytes, len, piece);
    for (int i = 0; i < DIGEST_BYTES; i++)
        digest[i] ^= piece[i];
}

void redis_digest_chain(unsigned char *digest, const void *bytes, size_t len) {
    unsigned char blended[DIGEST_BYTES];
    redis_digest_blend(digest, bytes, len);
    memcpy(blended, digest, sizeof(blended));
    sha1_of(blended, sizeof(blended), digest);
}

void redis_digest_chain_u32(unsigned char *digest, uint32_t number) {
    uint32_t big_endian = __builtin_bswap32(number);
    redis_digest_chain(digest, &big_endian, sizeof(big_endian));
}

static void add_redis_piece(void *arg, const void *piece) {
    const struct piece_digest *p = arg;
    p->ops->redis_piece(p->digest, piece);
}

/* A type that cannot compute Redis's digest counts as a module's, with its fast digest as the data. */
void redis_digest_add_value(unsigned char *digest, const struct entry *e) {
    const struct digest_ops *ops = &type_of(e)->digest;
    redis_digest_chain_u32(digest, ops->redis_piece ? ops->redis_number : REDIS_MODULE_NUMBER);
    if (ops->redis_piece) {
        value_each_piece(e, add_redis_piece, &(struct piece_digest){ops, digest});
    } else {
        struct value_digest d = {0};
        value_digest_add(&d, e);
        uint64_t fast = value_digest_end(&d, 0, SLICE(""), entry_type(e), ENTRY_NO_DEADLINE);
        redis_digest_chain(digest, &fast, sizeof(fast));
    }
    if (entry_expires(e)) redis_digest_blend(digest, "!!expire!!", 10);
}
