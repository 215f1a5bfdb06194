/* See unsent_reads.h. Nothing is unlinked: a bucket's chain ends at a position that has left the ring. */
#include "server/receipts/core/unsent_reads.h"
#include "common/base/mem.h"

#define CAP_MIN 16
#define CAP_MAX 16384 /* beyond this many reads, the oldest count as sent */

static struct unsent_read *at(const struct unsent_reads *u, uint64_t position) {
    return &u->ring[position & (u->cap - 1)];
}

void unsent_reads_deinit(struct unsent_reads *u) {
    mem_free(u->ring);
    *u = (struct unsent_reads){0};
}

const struct unsent_read *unsent_reads_trim(struct unsent_reads *u, uint64_t sent) {
    if (u->first == u->end || at(u, u->end - 1)->start < sent) u->first = u->end;
    while (u->first != u->end && at(u, u->first)->start < sent)
        u->first++;
    return u->first == u->end ? NULL : at(u, u->first);
}

void unsent_reads_grow(struct unsent_reads *u, uint64_t sent) {
    unsent_reads_trim(u, sent);
    if (!unsent_reads_are_full(u)) return;
    if (u->cap == CAP_MAX) {
        u->first++;
        return;
    }
    struct unsent_reads old = *u;
    *u = (struct unsent_reads){.cap = old.cap ? 2 * old.cap : CAP_MIN, .first = 1, .end = 1};
    u->ring = mem_zalloc(u->cap * sizeof(*u->ring));
    for (uint32_t i = old.first; i != old.end; i++) {
        const struct unsent_read *read = at(&old, i);
        unsent_reads_add(u, read->number, read->hash, read->start, read->len);
    }
    unsent_reads_deinit(&old);
}

void unsent_reads_take(struct unsent_reads *u, uint64_t hash, bool only_renews,
                       void (*visit)(void *arg, const struct unsent_read *read), void *arg) {
    uint32_t end = u->end;
    if (u->first == end) return;
    for (uint32_t i = at(u, hash)->newest; i - u->first < end - u->first; end = i, i = at(u, i)->previous) {
        struct unsent_read *read = at(u, i);
        if (read->hash != hash) continue;
        /* An earlier write has visited this read, and all before it. */
        if (read->len == 0 || (only_renews && read->was_renewed)) return;
        if (!only_renews || read->len <= UNSENT_READ_SHORT_BYTES) visit(arg, read);
        read->was_renewed = true;
        if (!only_renews) read->len = 0;
    }
}
