/* A cuckoo filter: a chain of sub-filters, each one array of a sketch (server/value/sketch.h). A sub-filter
 * has buckets of one-byte fingerprints, and 0 marks a free slot. An item may be in two buckets of any
 * sub-filter. The head is RedisBloom's first chunk of CF.SCANDUMP. */
#ifndef TORC_TYPES_CUCKOO_H
#define TORC_TYPES_CUCKOO_H

#include "server/value/sketch_format.h"

struct __attribute__((packed)) cuckoo {
    uint64_t items;
    uint64_t buckets;   /* of the first sub-filter; a power of two */
    uint64_t deletions; /* since the last compaction */
    uint64_t filter_count;
    uint16_t bucket_size, iterations;
    uint16_t expansion; /* a power of two, or 0 if the filter does not grow */
};
static_assert(sizeof(struct cuckoo) == 38, "a stored format");

enum cuckoo_result { CUCKOO_PRESENT, CUCKOO_ADDED, CUCKOO_FULL, CUCKOO_CANNOT_GROW };

extern const struct sketch_format cuckoo_format;

/* The size that this sub-filter has or would have; 0 if it cannot exist. */
uint64_t cuckoo_filter_bytes(const struct cuckoo *c, unsigned index);
/* Stops counting once it has reached `enough`. */
uint64_t cuckoo_count(const struct sketch *s, struct slice item, uint64_t enough);
/* Never returns CUCKOO_PRESENT. Unless the item was added, nothing has changed. */
enum cuckoo_result cuckoo_add(struct entry *e, struct slice item, struct sketch_budget budget);
bool cuckoo_delete(struct entry *e, struct slice item);
/* Moves fingerprints to older sub-filters, and frees the newest ones if that empties them. Unless `thorough`,
 * it stops at the first sub-filter that keeps any. */
void cuckoo_compact(struct entry *e, bool thorough);

#endif
