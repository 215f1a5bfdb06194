/* The keys that a large claim (large_claims.h) has yet to claim. Their list counts as one of its reads. */
#ifndef TORC_DISK_CLAIM_LIST_H
#define TORC_DISK_CLAIM_LIST_H

#include "server/keyspace/disk/fetch.h"

#define LARGE_CLAIM_BYTES ((size_t)4 << 20) /* any claim becomes large once it has read more */

struct large_claim {
    struct link link;
    struct fetch_claim *claim;
    bool is_reading, is_of_client;
    struct buf keys;
    size_t at; /* of the next key */
    int64_t waits_since_ms;
};

/* The claim is large from now on, until claim_list_destroy. */
struct large_claim *claim_list_begin(struct fetch_claim *claim);
/* True: the key is claimed later. */
bool claim_list_takes(struct fetch_claim *claim, const struct database *db, struct slice name, bool is_cold);
/* There must be a further key. NULL: its database is gone. */
struct database *claim_list_next(struct large_claim *l, struct slice *name);
void claim_list_end(struct large_claim *l);
void claim_list_destroy(struct fetch_claim *claim);

#endif
