/* How a tally is stored (see tally.h). All its memory comes from slabs, so compaction must reach all of it.
 */
#include "tests/types/tally/tally.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/value/value_cursor.h"

#define BLOCK_BYTES (TALLY_BLOCK * sizeof(int64_t))

/* Of the array of blocks, which doubles as it grows. */
static size_t array_bytes(size_t count) {
    size_t room = 1;
    while (room * TALLY_BLOCK < count)
        room *= 2;
    return room * sizeof(int64_t *);
}

struct entry *tally_create(struct slice key, int64_t deadline_ms) {
    struct tally *t = slab_alloc(sizeof(*t));
    *t = (struct tally){.blocks = slab_alloc(array_bytes(0))};
    return entry_create(VALUE_TALLY, ENC_TREE, key, deadline_ms, &t, sizeof(void *));
}

static void before_change(struct tally_walk *w, size_t block) {
    if (block < w->next_block || block >= w->block_count || w->copies[block]) return;
    w->copies[block] = memcpy(mem_alloc(BLOCK_BYTES), w->tally->blocks[block], BLOCK_BYTES);
    w->copied_bytes += BLOCK_BYTES;
}

void tally_set(struct tally *t, size_t index, int64_t value) {
    must(index < TALLY_COUNT_MAX);
    if (index >= t->count) {
        t->blocks = slab_realloc(t->blocks, array_bytes(t->count), array_bytes(index + 1));
        t->count = index + 1;
    }
    while (t->block_count <= index / TALLY_BLOCK)
        t->blocks[t->block_count++] = slab_zalloc(BLOCK_BYTES);
    if (t->walk) before_change(t->walk, index / TALLY_BLOCK);
    t->blocks[index / TALLY_BLOCK][index % TALLY_BLOCK] = value;
}

/* --- value_ops --- */

static const char *encoding_name(const struct entry *e) {
    return "blocks";
}

static size_t effort(const struct entry *e) {
    return 2 + tally_of(e)->block_count;
}

static bool release(struct entry *e, size_t *budget) {
    struct tally *t = tally_of(e);
    for (; t->block_count && *budget; --*budget)
        slab_free(t->blocks[--t->block_count], BLOCK_BYTES);
    if (t->block_count) return false;
    slab_free(t->blocks, array_bytes(t->count));
    slab_free(t, sizeof(*t));
    return true;
}

/* A walk points to the struct, which therefore stays in place meanwhile. */
static bool compact(struct entry *e, struct value_cursor *cursor, size_t *budget) {
    struct tally *t = tally_of(e);
    for (; cursor->index < t->block_count && *budget; cursor->index++, --*budget)
        t->blocks[cursor->index] = slab_move(t->blocks[cursor->index], BLOCK_BYTES);
    if (cursor->index < t->block_count) return false;
    t->blocks = slab_move(t->blocks, array_bytes(t->count));
    if (t->walk == NULL) entry_set_pointer(e, slab_move(t, sizeof(*t)));
    return true;
}

static size_t memory(const struct entry *e, size_t samples) {
    const struct tally *t = tally_of(e);
    return slab_good_size(sizeof(*t)) + slab_good_size(array_bytes(t->count)) +
           t->block_count * slab_good_size(BLOCK_BYTES);
}

static struct entry *copy(const struct entry *e, struct slice key, int64_t deadline_ms) {
    struct entry *twin = tally_create(key, deadline_ms);
    for (size_t i = tally_of(e)->count; i-- > 0;)
        tally_set(tally_of(twin), i, tally_get(tally_of(e), i));
    return twin;
}

const struct value_ops tally_ops = {
    .encoding_name = encoding_name,
    .effort = effort,
    .release = release,
    .compact = compact,
    .memory = memory,
    .copy = copy,
};
