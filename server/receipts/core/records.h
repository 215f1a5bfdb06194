/* The changes of the table of receipts that replicas and files follow. They are journaled as messages of the
 * state kind STATE_RECEIPTS.
 *
 * The replicas get all records. The append-only file gets only those that a restart needs for its writes, so
 * neither a published message nor a waiting worker reaches the disk. */
#ifndef TORC_RECEIPTS_RECORDS_H
#define TORC_RECEIPTS_RECORDS_H

#include "server/keyspace/state/registry.h"
#include "server/receipts/core/table.h"

/* Its owner is the table. */
extern const struct state_kind receipt_table_state;

/* Call between requests, while a proxy is connected and the data is loaded. From then on, the files store the
 * horizon. */
void receipt_table_begin_use(struct receipt_table *t);
/* Call after loading files to which an older release may have appended writes. Moves the horizon to now. */
void receipt_table_distrust(struct receipt_table *t);
/* Call in each tick in which the server is not a primary. Proxies need time to inquire at a new primary. */
void receipt_table_follow(struct receipt_table *t);

/* Adds a receipt that needs no record until its sender's next write, because its request has changed nothing.
 */
void receipt_table_note(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                        struct slice reply);

/* --- these change the table, and add to the next record --- */

/* Records only the sender's state, without a receipt. */
void receipt_table_mention(struct receipt_table *t, struct receipt_sender *s, bool is_for_file);
void receipt_table_add(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                       enum receipt_kind kind, struct slice contents, bool is_for_file);
/* Takes a long reply's length from the allowance of RECEIPT_BYTES_MAX a second, unless too little is left. */
bool receipt_table_allow(struct receipt_table *t, size_t len);
/* For a reply within that allowance. The append-only file gets the reply only if no replica can keep it. */
void receipt_table_add_read(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                            struct slice reply, bool is_for_file);
/* The append-only file gets nothing, so after a restart the request counts as absent. Requires
 * FOLLOWERS_CURRENT. */
void receipt_table_add_for_replicas(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                                    struct slice reply);
/* Takes the reply, and journals its outline at once. The command's records must follow. */
void receipt_table_add_outlined(struct receipt_table *t, struct receipt_sender *s, uint64_t number,
                                struct buf *reply, const struct outline_hole *holes, size_t hole_count);
/* Journals the record that was built, after all earlier records. No transaction of the unit may have
 * begun. */
void receipt_table_flush(struct receipt_table *t);

/* Bypasses that record: journals one receipt as a record of the current unit, which the caller ends. */
void receipt_table_write(struct receipt_table *t, uint64_t id, uint64_t number, enum receipt_kind kind,
                         struct slice contents);
/* Offers each draft to `complete`, which returns RECEIPT_DRAFT to leave it. The caller ends the unit. */
typedef enum receipt_kind receipt_completer(void *owner, struct slice draft, struct buf *reply);
void receipt_table_complete_drafts(struct receipt_table *t, receipt_completer *complete, void *owner);

/* For a replayed command, while keyspace.outlined_receipts is set: it has taken these bytes. */
void receipt_table_fill(struct receipt_table *t, struct slice bytes);

#endif
