/* The largest keys (big_keys.h) as they are now. */
#ifndef TORC_KEYSPACE_BIG_KEYS_LIST_H
#define TORC_KEYSPACE_BIG_KEYS_LIST_H

#include "server/keyspace/big_keys.h"

/* One of the keys as it is now. */
struct big_key_found {
    struct slice name; /* borrowed until the next change of any key */
    int db_index;
    enum value_type type;
    size_t bytes;
};
/* Fills `out` with the largest keys, the largest first; `type` VALUE_TYPES: of all types. At most `max`,
 * which BIG_KEYS_PER_TYPE * VALUE_TYPES is enough for. */
size_t big_keys_list(struct keyspace *ks, enum value_type type, struct big_key_found *out, size_t max);

#endif
