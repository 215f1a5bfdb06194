/* See due_values.h. One claim collects the reads, and ends with the last of them. */
#include "server/keyspace/disk/due_values.h"
#include "server/keyspace/disk/damage_search.h"
#include "server/keyspace/disk/fetch.h"
#include "server/keyspace/disk/room.h"

#define KEYS_MAX 64

struct due_values {
    struct fetch_claim claim;
    unsigned keys;
};

static void end_claim(struct fetch_claim *claim) {
    struct disk *d = claim->disk;
    fetch_release(claim);
    mem_free(d->due);
    d->due = NULL;
}

void due_values_fetch(struct database *db, const struct entry *cold) {
    struct disk *d = db->keyspace->disk;
    if (!damage_search_has_room(d)) return;
    if (d->due == NULL) {
        d->due = mem_alloc(sizeof(*d->due));
        *d->due = (struct due_values){.claim.ready = end_claim};
    }
    d->due->keys++;
    fetch_key(&(struct fetch_pass){db->keyspace, .mode = FETCH_CLAIM, .claim = &d->due->claim}, db,
              entry_key(cold));
    if (d->due->claim.reads == 0) end_claim(&d->due->claim);
}

bool due_values_are_many(const struct keyspace *ks) {
    const struct due_values *due = ks->disk ? ks->disk->due : NULL;
    return due && (due->keys >= KEYS_MAX || due->claim.bytes >= disk_job_bytes_max(ks));
}
