/* Counting is two additions per key that comes or goes; looking up walks two arrays of 128, some cache lines
 * each. */
#include "server/keyspace/slot_index.h"

void slot_index_init(struct slot_index *index, uint32_t *counts, int64_t now_ms) {
    *index = (struct slot_index){.counts = counts};
    deadlines_init(&index->due, deadlines_epoch(now_ms));
}

void slot_index_deinit(struct slot_index *index) {
    deadlines_deinit(&index->due);
}

void slot_index_allow_deadlines(struct slot_index *index) {
    deadlines_resize(&index->due, SLOTS_COUNT);
}

void slot_index_hide(struct slot_index *index, const uint64_t *hidden) {
    index->hidden = 0;
    for (unsigned slot = 0; index->total && slot < SLOTS_COUNT; slot++)
        if (slot_is_hidden(hidden, slot)) index->hidden += index->counts[slot];
}

unsigned slot_index_nth(const struct slot_index *index, size_t nth) {
    unsigned group = 0;
    while (nth >= index->groups[group])
        nth -= index->groups[group++];
    unsigned slot = group * SLOT_GROUP;
    while (nth >= index->counts[slot])
        nth -= index->counts[slot++];
    return slot;
}

unsigned slot_index_next(const struct slot_index *index, unsigned slot, const uint64_t *hidden) {
    while (slot < SLOTS_COUNT) {
        if (slot % SLOT_GROUP == 0 && index->groups[slot / SLOT_GROUP] == 0)
            slot += SLOT_GROUP;
        else if (index->counts[slot] == 0 || slot_is_hidden(hidden, slot))
            slot++;
        else
            break;
    }
    return slot;
}
