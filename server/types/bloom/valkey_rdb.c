/* The RDB layout of Valkey's Bloom filters (see bloom_valkey.h):
 *
 *      filters, expansion (0: not scaling), error, tightening, whether the seed is random
 *      for each filter: bitmap, capacity
 *      items of the last filter; the others are full */
#include "server/types/bloom/valkey_rdb.h"
#include "server/types/bloom/bloom.h"
#include "server/types/bloom/bloom_valkey.h"

#define VERSION 1 /* of the value, and of a bitmap */

struct __attribute__((packed)) prefix {
    uint8_t version;
    uint64_t bytes;
    uint32_t hashes;
};
static_assert(sizeof(struct prefix) == BLOOM_VALKEY_SEED_AT, "the seed follows");

void bloom_valkey_put_piece(struct rdb_out *out, const struct sketch_piece *p) {
    const struct bloom *b = sketch_head(p->sketch);
    const struct bloom_filter *f = &b->filters[p->array];
    if (p->is_head) {
        rdb_put_module_id(out, BLOOM_VALKEY_MODULE, VERSION);
        SKETCH_PUT_NUMBERS(out, b->filter_count, b->expansion);
        rdb_put_module_double(out, f->error);
        rdb_put_module_double(out, f->tightening);
        rdb_put_module_unsigned(out, (b->options & BLOOM_VALKEY_RANDOM_SEED) != 0);
        return;
    }
    sketch_put_block(out, p);
    if (p->offset == 0) {
        struct prefix prefix = {VERSION, f->bits / 8, f->hashes};
        memcpy(out->bytes.ptr + out->bytes.len - p->bytes.len, &prefix, sizeof(prefix));
    }
    if (p->ends_array) rdb_put_module_unsigned(out, f->capacity);
    if (p->ends_array && p->array + 1 == b->filter_count) rdb_put_module_unsigned(out, f->items);
}

static enum sketch_next read_start(struct sketch_reader *r, struct rdb_in *in) {
    uint64_t n[2], is_random;
    double error, tightening;
    if (!sketch_get_numbers(in, n, 2) || !rdb_get_module_double(in, &error) ||
        !rdb_get_module_double(in, &tightening) || !rdb_get_module_unsigned(in, &is_random))
        return SKETCH_FAILED;
    if (n[0] == 0 || n[0] > SKETCH_ARRAYS_MAX || n[1] > UINT32_MAX) return sketch_reject(in);
    struct bloom b = {.filter_count = (uint32_t)n[0], .expansion = (uint32_t)n[1]};
    b.options =
        BLOOM_VALKEY | (b.expansion ? 0 : BLOOM_NOT_SCALING) | (is_random ? BLOOM_VALKEY_RANDOM_SEED : 0);
    struct bloom_filter first = {.error = error, .tightening = tightening};
    buf_append(&r->head, &b, sizeof(b));
    buf_append(&r->head, &first, sizeof(first));
    return SKETCH_ARRAY;
}

enum sketch_next bloom_valkey_read_items(struct sketch_reader *r, struct rdb_value *v, struct rdb_in *in) {
    if (v->module_version != VERSION) {
        rdb_refuse(in, RDB_TOO_NEW, "it is a Bloom filter of Valkey in version %u", v->module_version);
        return SKETCH_FAILED;
    }
    if (r->step == 0) return read_start(r, in);
    struct bloom *b = (struct bloom *)r->head.ptr;
    if (r->step > b->filter_count) return SKETCH_END;

    const struct sketch_array *a = &sketch_arrays(sketch_of(v->entry))[r->step - 1];
    struct prefix *prefix = a->bytes;
    bool is_last = r->step == b->filter_count;
    uint64_t n[2];
    if (!sketch_get_numbers(in, n, is_last ? 2 : 1)) return SKETCH_FAILED;
    if (a->len <= BLOOM_VALKEY_BITS_AT || prefix->version != VERSION ||
        prefix->bytes != a->len - BLOOM_VALKEY_BITS_AT)
        return sketch_reject(in);
    struct bloom_filter *f = &b->filters[r->step - 1];
    f->bytes = a->len;
    f->bits = prefix->bytes * 8;
    f->hashes = prefix->hashes;
    f->capacity = n[0];
    f->items = is_last ? n[1] : n[0];
    b->items += f->items;
    *prefix = (struct prefix){0};
    if (is_last) return SKETCH_ITEMS;
    struct bloom_filter next = {.error = f->error * f->tightening, .tightening = f->tightening};
    buf_append(&r->head, &next, sizeof(next));
    return SKETCH_ARRAY;
}
