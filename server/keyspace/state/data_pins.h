/* The pins by which a data set is sorted into its tables. They are part of the data, as the move mark is: the
 * journal carries them as `PING "torc-pins <sort: 0 or 1> <pins>"`, and snapshots as the aux field PINS_AUX.
 * So files and replication streams never depend on the sentinels' record.
 *
 * Other pins give some key names another slot. Keys with such names are called misplaced. Normally there are
 * none, and replacing the pins costs nothing. With `sort`, they are put into their new tables at once. */
#ifndef TORC_KEYSPACE_DATA_PINS_H
#define TORC_KEYSPACE_DATA_PINS_H

#include "server/keyspace/state/registry.h"

/* Its owner is the keyspace. */
extern const struct state_kind data_pins_state;

/* Replaces the pins and journals them. Without `sort`, no key may be misplaced. Returns the number of keys
 * that it has sorted. The caller ends the unit. */
size_t data_pins_write(struct keyspace *ks, const struct pins *pins, bool sort);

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
