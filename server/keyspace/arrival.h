/* The one way by which a value enters a database.
 *
 *      a client's command ─────────────────┐
 *      a primary, RESTORE, a transaction ──┼─► keyspace_arrive ─► counts, deadlines, largest keys
 *      a file, a full sync, a slot move ───┘                      change feed, compression, disk
 *
 * When memory is short the value is compressed at once, so data that fits one server also fits its replica,
 * its restart and its restore. */
#ifndef TORC_KEYSPACE_ARRIVAL_H
#define TORC_KEYSPACE_ARRIVAL_H

#include "server/keyspace/database.h"

enum arrival {
    /* These two come by a command, which has opened the key. The entry stays in place until the command ends.
     */
    ARRIVAL_WRITTEN, /* a client wrote it */
    ARRIVAL_COPIED,  /* another server or a file had it */
    /* These come between commands, for a key that is absent, and keep their access bits. */
    ARRIVAL_LOADED, /* in bulk; any string may move during the call */
    ARRIVAL_MOVED,  /* it was in another table of this server */
};

/* Takes the entry and puts it in the place of `old`, whose entry (if any) is the caller's to free. Returns
 * its position, which is of no use after ARRIVAL_LOADED. */
struct table_pos keyspace_arrive(struct database *db, uint64_t hash, struct entry_at old, struct entry *entry,
                                 enum arrival how);

/* A command is about to change a compressed value. The result is compressed like a new key's value. */
void keyspace_keep_compressed(struct database *db, uint64_t hash, const struct entry *e);

/* Does what had to wait for the end of a command: the end of hiding, the feed's `after`, and compression. */
void keyspace_settle(struct keyspace *ks);

#endif
