/* See copies.h. A copy keeps the record's checksum, whose salt proves that the segment is still the same. */
#include "server/keyspace/disk/copies.h"
#include "server/value/cold_record.h"

#define WAYS           4
#define MEMORY_PER_SET 8192 /* so the cache takes at most a 128th of the memory */
#define SETS_MAX       ((size_t)1 << 18)

struct copy_set {
    struct copy {
        uint64_t checksum; /* 0: the way is free */
        uint32_t index, offset;
    } ways[WAYS];
};

void copies_set_size(struct copies *c, uint64_t memory_bytes) {
    for (c->wanted_count = 1;
         c->wanted_count < SETS_MAX && 2 * c->wanted_count * MEMORY_PER_SET <= memory_bytes;)
        c->wanted_count *= 2;
}

void copies_deinit(struct copies *c) {
    mem_free(c->sets);
    c->sets = NULL;
    c->set_count = 0;
}

void copies_note(struct copies *c, struct slice record, struct cold_place place) {
    if (c->set_count > 2 * c->wanted_count || c->set_count < c->wanted_count) {
        copies_deinit(c);
        c->set_count = c->wanted_count;
        c->sets = mem_zalloc(c->set_count * sizeof(*c->sets));
    }
    struct segment *s = segment_of(place);
    s->has_copies = true;
    uint64_t checksum = cold_record_checksum(record);
    struct copy *ways = c->sets[(checksum ^ s->salt) & (c->set_count - 1)].ways;
    unsigned oldest = 0;
    while (oldest < WAYS - 1 && ways[oldest].checksum)
        oldest++;
    memmove(ways + 1, ways, oldest * sizeof(*ways));
    ways[0] = (struct copy){checksum, s->index, place.offset};
}

bool copies_take(struct copies *c, const struct segments *f, uint64_t hash, size_t bytes,
                 struct cold_place *out) {
    if (c->set_count == 0) return false;
    struct copy *ways = c->sets[hash & (c->set_count - 1)].ways;
    for (struct copy *copy = ways; copy < ways + WAYS; copy++) {
        struct segment *s = copy->checksum && copy->index < f->end ? f->all[copy->index] : NULL;
        if (s == NULL || (copy->checksum ^ s->salt) != hash) continue;
        copy->checksum = 0;
        *out = (struct cold_place){&s->use, copy->offset, (uint32_t)bytes};
        return s->state != SEGMENT_RETURNING && !s->is_emptied && !s->is_suspect && s->index < f->limit;
    }
    return false;
}
