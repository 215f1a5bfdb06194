/* Many searches in tables, prefetched before the first of them is made.
 *
 * The passes are short loops that do nothing else. With other work in between, every prefetch would wait for
 * the translation of its page by itself: a core looks only some hundred instructions ahead. That makes a
 * fifth of what GET costs among a million keys.
 *
 * There are virtual machines on which each first access to a page takes 10 to 100 µs for some milliseconds,
 * twice a second. There a group of 32 costs some milliseconds before its first request has run, so whoever
 * reads memory here looks at the clock now and then. */
#include "server/ds/table.h"
#include "server/exec/exec_int.h"

void searches_prefetch_tables(const struct searches *s) {
    for (size_t i = 0; i < s->count; i++)
        table_prefetch_head(s->table[i]);
}

void searches_prefetch_buckets(const struct searches *s) {
    for (size_t i = 0; i < s->count; i++)
        table_prefetch_bucket(s->table[i], s->hash[i]);
}

/* False: the time is over. */
static inline bool take_first_steps(const struct searches *s, struct table_step *steps, uint64_t until) {
    for (size_t i = 0; i < s->count; i++) {
        if (prefetch_is_late(i, until)) return false;
        steps[i] = table_first_step(s->table[i], s->hash[i]);
    }
    return true;
}

void searches_prefetch_items(const struct searches *s, uint64_t until) {
    struct table_step steps[GROUP_KEYS];
    if (take_first_steps(s, steps, until)) table_prefetch_steps(steps, s->hash, s->count);
}

/* A processor may drop prefetches while many are under way (one entry in ten came late), but never a read. */
void searches_fetch_entries(const struct searches *s, uint64_t until) {
    struct table_step steps[GROUP_KEYS];
    if (s->count == 0 || !take_first_steps(s, steps, until)) return;
    for (size_t i = 0; i < s->count && s->count > 1; i++) {
        if (prefetch_is_late(i, until)) return;
        (void)*(const volatile char *)steps[i].to;
    }
    table_prefetch_steps(steps, s->hash, s->count);
}
