/* Claims whose values take much of the memory. Their reads are paced, so that other values can leave first.
 *
 *      a claim outgrows large_claim_bytes_min ─► its further cold keys are listed ─► a portion is read ─► ready
 *                                                          ▲                               │
 *                                                          └──── other values leave ◄──────┘
 *
 * If memory is overfull although no other value can leave, the claim gives its values up, and is refused. */
#ifndef TORC_DISK_LARGE_CLAIMS_H
#define TORC_DISK_LARGE_CLAIMS_H

#include "server/keyspace/disk/fetch.h"

size_t large_claim_bytes_min(const struct keyspace *ks);
/* The part of `claimed_bytes` that large claims have. */
size_t large_claims_bytes(const struct disk *d);
/* The memory to keep free for their replies, which may copy all their values. */
size_t large_claims_reply_bytes(const struct disk *d);

/* --- for fetch.c --- */

/* The key is claimed later. Until then, the claim is not ready. */
void large_claim_add(struct fetch_claim *claim, const struct database *db, struct slice name);
void large_claim_end(struct fetch_claim *claim);

/* --- for the folder's owner --- */

bool large_claims_have_work(const struct disk *d);
/* Between commands. Memory must have been counted since the last call. */
void large_claims_step(struct disk *d);

#endif
