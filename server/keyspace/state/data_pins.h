/* The pins by which a data set is sorted into its tables. They are part of the data, as the move mark is: the
 * journal carries them as `PING "torc-pins <sort: 0 or 1> <pins>"`, and snapshots as the aux field PINS_AUX.
 * So files and replication streams never depend on the sentinels' record.
 *
 * Other pins give some key names another slot. Keys with such names are called misplaced. Normally there are
 * none, and replacing the pins costs nothing. With `sort`, they are put into their new tables at once. */
#ifndef TORC_KEYSPACE_DATA_PINS_H
#define TORC_KEYSPACE_DATA_PINS_H

#include "server/keyspace/keyspace.h"

/* Replaces the pins for data that is loaded, and sorts any keys that are there. NULL: no pins. */
void data_pins_set(struct keyspace *ks, const struct pins *pins);
/* Replaces and journals them. Without `sort`, no key may be misplaced. Returns the number of keys that it
 * has sorted. The caller ends the unit. */
size_t data_pins_write(struct keyspace *ks, const struct pins *pins, bool sort);
/* Appends the argument of the PING that carries them. */
void data_pins_print_message(const struct pins *pins, bool sort, struct buf *out);
/* Takes the argument of a replayed PING, and writes the pins if it carries some. */
void data_pins_replay(struct keyspace *ks, struct slice message, bool from_primary);
/* Returns false unless this aux field of a snapshot holds pins. */
bool data_pins_read_aux(struct pins *pins, struct slice name, struct slice value);

/* A search for a misplaced key, hidden or not. Zero-initialised, it is at its beginning. */
struct pins_search {
    int db_index;
    unsigned slot;
    uint64_t cursor;
    const struct entry *found; /* in database `db_index`; valid until any key changes */
};
/* Looks at a few keys. Returns false when it has found one, or has seen all. */
bool pins_search_step(struct pins_search *search, struct keyspace *ks, const struct pins *pins);

#endif
