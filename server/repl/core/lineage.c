/* See lineage.h. */
#include "server/repl/core/lineage.h"
#include <string.h>

/* The number of entries up to and including that of `id`, or 0 if it has none. */
static unsigned count_through(const struct lineage *l, const char *id) {
    unsigned count = l->count;
    while (count && strcmp(l->entries[count - 1].id, id) != 0)
        count--;
    return count;
}

static void append(struct lineage *l, const char *id) {
    if (l->count == LINEAGE_IDS_MAX) {
        l->count--;
        memmove(l->entries, l->entries + 1, l->count * sizeof(*l->entries));
    }
    struct lineage_entry *entry = &l->entries[l->count++];
    *entry = (struct lineage_entry){0};
    memcpy(entry->id, id, STREAM_ID_LEN);
}

void lineage_add(struct lineage *l, const char *from, uint64_t end, const char *to) {
    if (end == 0 || strcmp(from, to) == 0) return;
    l->count = count_through(l, from); /* the other entries belong to a branch that the server has left */
    if (l->count == 0) append(l, from);
    l->entries[l->count - 1].end = end;
    append(l, to);
}

uint64_t lineage_shared_end(const struct lineage *l, struct slice earlier, const char *later) {
    uint64_t end = UINT64_MAX;
    for (unsigned count = count_through(l, later); count > 1; count--) {
        const struct lineage_entry *before = &l->entries[count - 2];
        if (before->end < end) end = before->end;
        if (slice_is(earlier, before->id)) return end;
    }
    return 0;
}
