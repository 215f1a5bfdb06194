/* The pins by which a data set is sorted into its tables. They are part of the data, as the move mark is: the
 * journal carries them as `PING "torc-pins <sort: 0 or 1> <pins>"`, and snapshots as the aux field PINS_AUX.
 * So files and replication streams never depend on the sentinels' record.
 *
 * Other pins give some key names another slot. Keys with such names are called misplaced. With `sort`, all
 * tables are searched for them at once. A primary that has a list of them journals it first, as
 * `torc-pins 2 <pins>\n<key list>`, which spares its replicas that search. */
#ifndef TORC_KEYSPACE_DATA_PINS_H
#define TORC_KEYSPACE_DATA_PINS_H

#include "server/keyspace/state/registry.h"

/* Its owner is the keyspace. */
extern const struct state_kind data_pins_state;

/* Replaces the pins and journals them. Without `sort`, no key may be misplaced. Returns the number of keys
 * that it has sorted. The caller ends the unit. */
size_t data_pins_write(struct keyspace *ks, const struct pins *pins, bool sort);

/* The same for a key list with all misplaced keys. It may name other keys too, and any key twice. */
void data_pins_write_listed(struct keyspace *ks, const struct pins *pins, struct slice list);

/* A key list is a sequence of "<db> <length> <name>". */
void key_names_add(struct buf *list, int db, struct slice name);
/* Takes the first key off the list and returns its database, or NULL if there is no valid one. */
struct database *key_names_next(struct slice *list, struct keyspace *ks, struct slice *name);

/* A search for misplaced keys, hidden or not. Zero-initialised, it is at its beginning. */
struct pins_search {
    int db_index;
    unsigned slot;
    uint64_t cursor;
};
/* `slot` is the key's present one. The visitor must not change any key. */
typedef void misplaced_visitor(void *arg, struct database *db, unsigned slot, struct entry *e);
/* Looks at a few keys. Returns false when it has seen all. It may visit a key twice. */
bool pins_search_step(struct pins_search *search, struct keyspace *ks, const struct pins *pins,
                      misplaced_visitor *visit, void *arg);

#endif
