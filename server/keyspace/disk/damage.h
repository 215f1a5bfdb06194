/* The keys whose records could not be read. Each stays listed until it is deleted, overwritten or repaired,
 * or until another attempt succeeds. */
#ifndef TORC_DISK_DAMAGE_H
#define TORC_DISK_DAMAGE_H

#include "server/keyspace/disk/disk.h"

#define DISK_ERROR_CODE "IOERR"

struct damage {
    struct entry *cold; /* owned: a copy of the key's entry, which keeps its place from being used again */
    const char *reason; /* a constant */
    int64_t first_us, latest_us; /* when reads have failed */
};

/* The key of maps by place. */
#define PLACE_KEY(place) ((struct slice){(const char *)&(place), sizeof(struct cold_place)})

/* Logs the first failure. */
void damage_note(struct disk *d, const struct entry *cold, const char *reason);
/* The error for a client, if a read of this entry has failed too lately for another attempt; otherwise NULL.
 * Valid until the next call. */
const char *damage_error(struct disk *d, const struct entry *cold);
/* Once a second: forgets the keys that are no longer cold, or have another record. */
void damage_review(struct disk *d);
void damage_deinit(struct disk *d);

#endif
