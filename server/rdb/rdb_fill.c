/* Streaming load of long strings (see rdb_fill.h). */
#include "server/rdb/rdb_fill.h"
#include "common/base/panic.h"
#include "common/kernels/lzf.h"
#include "server/ds/pace.h"

#define STEP_BYTES ((size_t)4 << 20)
#define PART_BYTES 4096 /* of compressed input, which gives at most 88 times as much */

static enum rdb_status copy(struct rdb_fill *f, struct rdb_in *in) {
    size_t len = rdb_in_left(in) < f->left ? rdb_in_left(in) : f->left;
    pace_copy(f->bytes + f->filled, in->at, len);
    in->at += len;
    f->filled += len;
    f->left -= len;
    if (f->left == 0) return RDB_DONE;
    rdb_need(in, 1);
    return in->status;
}

static bool unpack_some(struct rdb_fill *f, struct rdb_in *in) {
    const uint8_t *from = in->at;
    size_t bytes = rdb_in_left(in) < f->left ? rdb_in_left(in) : f->left;
    if (bytes > PART_BYTES) bytes = PART_BYTES;
    if (!lzf_decode_part(&in->at, from + bytes, f->bytes, f->len, &f->filled) ||
        (in->at == from && bytes == f->left))
        return rdb_fail(in, "a compressed string is damaged");
    f->left -= (size_t)(in->at - from);
    return in->at > from || rdb_need(in, bytes + 1); /* the window ends inside a token */
}

static enum rdb_status unpack(struct rdb_fill *f, struct rdb_in *in) {
    for (size_t until = f->filled + (pace_is_on() ? STEP_BYTES / 128 : STEP_BYTES);
         f->left && f->filled < until;)
        if (!unpack_some(f, in)) return in->status;
    if (f->left) return RDB_AGAIN;
    if (f->filled == f->len) return RDB_DONE;
    rdb_fail(in, "a compressed string is damaged");
    return RDB_BAD;
}

enum rdb_status rdb_fill_step(struct rdb_fill *f, struct rdb_in *in) {
    must(f->bytes && f->filled <= f->len);
    return f->packed ? unpack(f, in) : copy(f, in);
}
