/* What a data set knows about slot moves (server/migration). The mark is part of the data: the journal
 * carries it as `PING "torc-move <text>"`, which other servers ignore, and snapshots as the aux field
 * `torc-move`. So a promoted replica or a restarted server has the mark that belongs to its keys.
 *
 *      [v<record version>] <copy id> <complete: 0 or 1> <live id> <dropped id> <slots of the copy> */
#ifndef TORC_KEYSPACE_MOVE_MARK_H
#define TORC_KEYSPACE_MOVE_MARK_H

#include "server/keyspace/keyspace.h"

#define MOVE_MARK_AUX "torc-move"

static inline bool move_mark_is_empty(const struct move_mark *mark) {
    return !mark->copy_id && !mark->live_id && !mark->dropped_id && !mark->record_version;
}
void move_mark_print(const struct move_mark *mark, struct buf *out);
/* Leaves *mark unchanged if the text is not a mark. */
bool move_mark_parse(struct move_mark *mark, struct slice text);
/* Appends the argument of the PING that carries the mark. */
void move_mark_print_message(const struct move_mark *mark, struct buf *out);

/* Replaces the keyspace's mark, for data that was loaded. NULL clears it. */
void move_mark_set(struct keyspace *ks, const struct move_mark *mark);
/* The same, and journals it. The caller ends the unit. */
void move_mark_write(struct keyspace *ks, const struct move_mark *mark);
/* Takes the argument of a replayed PING, and writes the mark if it carries one. */
void move_mark_replay(struct keyspace *ks, struct slice message);
/* Takes an aux field of a file that is being loaded. */
void move_mark_read_aux(struct keyspace *ks, struct slice name, struct slice value);

#endif
