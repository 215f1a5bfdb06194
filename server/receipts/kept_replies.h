/* A participant's replies to the batches that have named requests. They are part of the data, so a successor
 * can repeat them when the COMMIT is sent again.
 *
 * The last word of such a batch's id is `<counter>-<distance>r`. When the batch began, its coordinator had
 * ended all batches below counter - distance. That is safe before the COMMIT is sent, so the participant and
 * its replicas drop those batches' replies without any further message. The id carries this because locks,
 * commit records and older releases keep it as it is. Release 0.5.0 writes `<counter>r`.
 *
 * The names of the requests are kept too. If the coordinator's shard loses a commit record, it loses the
 * receipts with it, and the proxy repeats requests that a participant has applied. The participant then
 * refuses them. The names travel in the PREPARE, and are the lock's payload until the COMMIT. */
#ifndef TORC_RECEIPTS_KEPT_REPLIES_H
#define TORC_RECEIPTS_KEPT_REPLIES_H

#include "common/base/map.h"
#include "server/receipts/receipts.h"

struct kept_replies {
    struct keyspace *keyspace; /* borrowed; NULL without cluster mode */
    struct io *io;
    struct map origins; /* txn_id_origin of an id ─► its entries (owned) */
    struct link by_age;
    size_t bytes;
};

/* Its owner is the struct kept_replies. */
extern const struct state_kind kept_replies_state;

/* Call it before data is loaded. */
void kept_replies_init(struct kept_replies *all, struct keyspace *ks, struct io *io);
void kept_replies_deinit(struct kept_replies *all);
/* Drops old entries. A coordinator's last batches need this, because no later batch drops their entries. */
void kept_replies_tick(struct kept_replies *all);

/* For a coordinator: completes an id, so that it asks the participants to keep their replies. */
void kept_replies_mark_id(struct buf *id, uint64_t distance);
bool kept_replies_are_wanted(struct slice id);

/* For a coordinator: appends a name to `names`. They form the first token among the watchers of a PREPARE,
 * which older releases take for that of another shard. */
void kept_replies_put_name(struct buf *names, const struct request_name *name);
/* Takes that token off `watchers`, and returns it. The result is empty if there is no such token. */
struct slice kept_replies_take_names(struct slice *watchers);
/* Whether the batch `id` repeats a request that was applied here for another coordinator. */
bool kept_replies_have_applied(const struct kept_replies *all, struct slice id, struct slice names);

/* Journals the body of an APPLIED, if the id asks for that. Unless the batch takes data, replies above
 * RECEIPT_BYTES_MAX are left out. The caller ends the unit. */
void kept_replies_write(struct kept_replies *all, struct slice id, struct slice names, struct slice body,
                        bool takes_data);
/* Returns the batch's replies, or an empty slice if they are not kept. */
struct slice kept_replies_find(const struct kept_replies *all, struct slice id);

#endif
