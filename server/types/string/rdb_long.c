/* Streaming load of long strings (see rdb_long.h). The LZF library needs its whole input and output at once,
 * so this file has its own incremental decompressor. The LZF format:
 *
 *      000nnnnn                        n + 1 literal bytes follow
 *      nnnhhhhh          llllllll      copy n + 2 bytes from h·256 + l + 1 bytes back in the output
 *      111hhhhh nnnnnnnn llllllll      the same, with n + 9 bytes */
#include "server/types/string/rdb_long.h"
#include "common/base/panic.h"
#include "server/rdb/rdb_format.h"
#include "server/types/string/string.h"

#define LONG_MIN_BYTES ((uint64_t)1 << 20)
/* If the size of the input is unknown, a declared length cannot be checked. No more than this is then
 * allocated in advance. */
#define UNCHECKED_BYTES_MAX ((uint64_t)512 << 20)
#define STEP_BYTES          ((size_t)4 << 20)

bool rdb_long_begin(struct rdb_long *l, struct rdb_in *in) {
    const uint8_t *start = in->at;
    struct rdb_text_head head;
    in->status = RDB_AGAIN;
    if (!rdb_get_text_head(in, &head)) {
        in->at = start;
        return false;
    }
    if (head.len < LONG_MIN_BYTES || (in->beyond >= RDB_ENDLESS && head.len > UNCHECKED_BYTES_MAX)) {
        in->at = start;
        return false;
    }
    struct heap_string *heap = string_heap_try(head.len);
    if (heap == NULL)
        return rdb_refuse(in, RDB_UNREADABLE, "no memory for a string of %llu bytes",
                          (unsigned long long)head.len);
    *l = (struct rdb_long){.heap = heap, .left = head.bytes, .packed = head.packed};
    return true;
}

static enum rdb_status copy(struct rdb_long *l, struct rdb_in *in) {
    size_t len = rdb_in_left(in) < l->left ? rdb_in_left(in) : l->left;
    memcpy(l->heap->bytes + l->filled, in->at, len);
    in->at += len;
    l->filled += len;
    l->left -= len;
    if (l->left == 0) return RDB_DONE;
    rdb_need(in, 1);
    return in->status;
}

/* Whether the next `bytes` of compressed input are in the window. */
static bool have(struct rdb_long *l, struct rdb_in *in, size_t bytes) {
    if (bytes > l->left) return rdb_fail(in, "a compressed string is damaged");
    return rdb_need(in, bytes);
}

static bool unpack_some(struct rdb_long *l, struct rdb_in *in) {
    if (!have(l, in, 1)) return false;
    unsigned high = in->at[0] & 31, count = in->at[0] >> 5;
    size_t head = count == 0 ? 1 : count == 7 ? 3 : 2, run = count == 0 ? high + 1 : count + 2;
    size_t bytes = count == 0 ? head + run : head;
    if (!have(l, in, bytes)) return false;
    if (count == 7) run += in->at[1];
    char *to = l->heap->bytes + l->filled;
    size_t back = count == 0 ? 0 : ((size_t)high << 8 | in->at[head - 1]) + 1;
    if (run > l->heap->len - l->filled || back > l->filled)
        return rdb_fail(in, "a compressed string is damaged");
    if (count == 0)
        memcpy(to, in->at + 1, run);
    else if (back >= run)
        memcpy(to, to - back, run);
    else
        for (size_t i = 0; i < run; i++) /* source and destination overlap */
            to[i] = to[(ptrdiff_t)i - (ptrdiff_t)back];
    in->at += bytes;
    l->left -= bytes;
    l->filled += run;
    return true;
}

static enum rdb_status unpack(struct rdb_long *l, struct rdb_in *in) {
    for (size_t until = l->filled + STEP_BYTES; l->left && l->filled < until;)
        if (!unpack_some(l, in)) return in->status;
    if (l->left) return RDB_AGAIN;
    if (l->filled == l->heap->len) return RDB_DONE;
    rdb_fail(in, "a compressed string is damaged");
    return RDB_BAD;
}

enum rdb_status rdb_long_step(struct rdb_long *l, struct rdb_in *in) {
    must(l->heap && l->filled <= l->heap->len);
    return l->packed ? unpack(l, in) : copy(l, in);
}

struct heap_string *rdb_long_take(struct rdb_long *l) {
    must(l->heap && l->left == 0);
    struct heap_string *heap = l->heap;
    *l = (struct rdb_long){0};
    return heap;
}

void rdb_long_drop(struct rdb_long *l) {
    if (l->heap) string_heap_release(l->heap);
    *l = (struct rdb_long){0};
}
