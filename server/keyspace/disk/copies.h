/* Remembers the records from which values were fetched, by their checksums. A value that gives the same
 * record again leaves memory without a write. So no write has to tell this cache of a change.
 *
 * These records do not count as live, and may go with their segment. */
#ifndef TORC_DISK_COPIES_H
#define TORC_DISK_COPIES_H

#include "server/keyspace/disk/segments.h"

struct copies {
    struct copy_set *sets; /* owned */
    size_t set_count, wanted_count;
};

/* For a server with this much memory. It takes effect at the next copies_note, and forgets all. */
void copies_set_size(struct copies *c, uint64_t memory_bytes);
void copies_deinit(struct copies *c);

/* `record` has just been read from `place`. */
void copies_note(struct copies *c, struct slice record, struct cold_place place);
/* Finds the place of a record with this hash and length, and forgets it. */
bool copies_take(struct copies *c, const struct segments *f, uint64_t hash, size_t bytes,
                 struct cold_place *out);

#endif
