/* Streaming load of long strings (see rdb_fill.h). The LZF library needs its whole input and output at once,
 * so this file has its own incremental decompressor. The LZF format:
 *
 *      000nnnnn                        n + 1 literal bytes follow
 *      nnnhhhhh          llllllll      copy n + 2 bytes from h·256 + l + 1 bytes back in the output
 *      111hhhhh nnnnnnnn llllllll      the same, with n + 9 bytes */
#include "server/rdb/rdb_fill.h"
#include "common/base/panic.h"

#define STEP_BYTES ((size_t)4 << 20)

static enum rdb_status copy(struct rdb_fill *f, struct rdb_in *in) {
    size_t len = rdb_in_left(in) < f->left ? rdb_in_left(in) : f->left;
    memcpy(f->bytes + f->filled, in->at, len);
    in->at += len;
    f->filled += len;
    f->left -= len;
    if (f->left == 0) return RDB_DONE;
    rdb_need(in, 1);
    return in->status;
}

/* Whether the next `bytes` of compressed input are in the window. */
static bool have(struct rdb_fill *f, struct rdb_in *in, size_t bytes) {
    if (bytes > f->left) return rdb_fail(in, "a compressed string is damaged");
    return rdb_need(in, bytes);
}

static bool unpack_some(struct rdb_fill *f, struct rdb_in *in) {
    if (!have(f, in, 1)) return false;
    unsigned high = in->at[0] & 31, count = in->at[0] >> 5;
    size_t head = count == 0 ? 1 : count == 7 ? 3 : 2, run = count == 0 ? high + 1 : count + 2;
    size_t bytes = count == 0 ? head + run : head;
    if (!have(f, in, bytes)) return false;
    if (count == 7) run += in->at[1];
    char *to = f->bytes + f->filled;
    size_t back = count == 0 ? 0 : ((size_t)high << 8 | in->at[head - 1]) + 1;
    if (run > f->len - f->filled || back > f->filled) return rdb_fail(in, "a compressed string is damaged");
    if (count == 0)
        memcpy(to, in->at + 1, run);
    else if (back >= run)
        memcpy(to, to - back, run);
    else
        for (size_t i = 0; i < run; i++) /* source and destination overlap */
            to[i] = to[(ptrdiff_t)i - (ptrdiff_t)back];
    in->at += bytes;
    f->left -= bytes;
    f->filled += run;
    return true;
}

static enum rdb_status unpack(struct rdb_fill *f, struct rdb_in *in) {
    for (size_t until = f->filled + STEP_BYTES; f->left && f->filled < until;)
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
