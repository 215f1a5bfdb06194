/* Compaction of a table. It goes from the last bucket to the first: compaction mostly follows deletions, and
 * a table that shrinks merges its last buckets into earlier ones. Slots keep their tags and marks, so scans
 * and walks do not notice. */
#include "common/base/slab.h"
#include "server/ds/budget.h"
#include "server/ds/table.h"

#define PREFETCH_BUCKETS 3

static void prefetch_items(const struct bucket *b) {
    if (bucket_next(b)) prefetch(bucket_next(b));
    for (unsigned used = bucket_occupied(b); used; used &= used - 1)
        prefetch(bucket_item(b, (unsigned)__builtin_ctz(used)));
}

/* Returns the number of items. */
static size_t compact_chain(struct bucket *b, table_move_fn move, void *arg) {
    size_t items = 0;
    for (; b; b = bucket_next(b)) {
        if (bucket_chained(b))
            bucket_set_item(b, BUCKET_SLOTS - 1, slab_move(bucket_next(b), bucket_next_bytes(b)));
        for (unsigned used = move ? bucket_occupied(b) : 0; used; used &= used - 1, items++) {
            struct table_pos pos = {b, (unsigned)__builtin_ctz(used)};
            void *moved = move(arg, table_item(pos));
            if (moved != table_item(pos)) table_replace(pos, moved);
        }
    }
    return items;
}

/* The cursor is the number of buckets that are left. */
bool table_compact(struct table *t, size_t *cursor, size_t *budget, table_move_fn move, void *arg) {
    if (*cursor == 0) {
        segvec_compact(&t->buckets);
        if (t->deadlines) deadlines_compact(t->deadlines);
        /* The loop below prefetches only for later buckets, and a slot's table has few of those. */
        for (size_t i = 1; move && i <= PREFETCH_BUCKETS && i <= t->buckets.count; i++)
            prefetch_items(table_bucket(t, t->buckets.count - i));
    }
    if (*cursor == 0 || *cursor > t->buckets.count) *cursor = t->buckets.count;
    while (*cursor > 0 && *budget > 0) {
        size_t index = --*cursor;
        if (move && index >= PREFETCH_BUCKETS) prefetch_items(table_bucket(t, index - PREFETCH_BUCKETS));
        budget_spend(budget, 1 + compact_chain(table_bucket(t, index), move, arg));
    }
    return *cursor == 0;
}

void table_release_slack(struct table *t) {
    segvec_trim(&t->buckets);
    if (t->deadlines) segvec_trim(&t->deadlines->bounds);
}
