/* Streaming load of long strings (see rdb_long.h). */
#include "server/types/string/rdb_long.h"
#include "common/base/panic.h"
#include "server/types/string/string.h"

#define LONG_MIN_BYTES ((uint64_t)1 << 20)
/* If the size of the input is unknown, a declared length cannot be checked. No more than this is then
 * allocated in advance. */
#define UNCHECKED_BYTES_MAX ((uint64_t)512 << 20)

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
    *l = (struct rdb_long){.heap = heap, .fill = rdb_fill_of(&head, heap->bytes)};
    return true;
}

enum rdb_status rdb_long_step(struct rdb_long *l, struct rdb_in *in) {
    return rdb_fill_step(&l->fill, in);
}

struct heap_string *rdb_long_take(struct rdb_long *l) {
    must(l->heap && l->fill.left == 0);
    struct heap_string *heap = l->heap;
    *l = (struct rdb_long){0};
    return heap;
}

void rdb_long_drop(struct rdb_long *l) {
    if (l->heap) string_heap_release(l->heap);
    *l = (struct rdb_long){0};
}
