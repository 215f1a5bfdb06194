/* One SETTLE request: takes the changes of some keys, and puts the owner's reply into them. All functions but
 * the last need the table's lock. */
#ifndef TORC_PROXY_REGIONAL_BATCH_H
#define TORC_PROXY_REGIONAL_BATCH_H

#include "proxy/regional/table.h"

#define REGIONAL_BATCH_FULL 256 /* items, after which it takes no further key */

/* It starts zeroed, apart from the first two, and is empty again once it has ended. */
struct regional_batch {
    struct regional_table *table;
    struct thread *thread;
    struct buf items, text; /* of each item a struct batch_item, and its words */
    unsigned count;
    bool has_changes;
    struct regional_moment asked; /* when it was last sent */
    struct buf problem;           /* names a change that was rejected, for the log */
};

enum regional_outcome {
    REGIONAL_APPLIED,
    REGIONAL_POSTPONED, /* it has not run and never will, so its items go into another batch */
    REGIONAL_REFUSED,   /* the same, but only its changes do */
    REGIONAL_GIVEN_UP,  /* it may have run, so only its deadlines do, which are safe to repeat */
};

void regional_batch_add(struct regional_batch *b, struct regional_key *key);
/* The key of an item. Its name and database may be read without the lock until the batch ends. */
const struct regional_key *regional_batch_key(const struct regional_batch *b, unsigned item);
/* Ends it with the items of a reply, which the owner made at `owner_ms` on its clock. */
void regional_batch_take_reply(struct regional_batch *b, struct slice items, int64_t owner_ms, int64_t stamp);
/* Ends it without new values. */
void regional_batch_end(struct regional_batch *b, enum regional_outcome outcome);
void regional_batch_deinit(struct regional_batch *b);

#endif
