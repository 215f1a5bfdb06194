/* The entries that suspended commands are reading (docs/internals/slices.md). Work that moves an entry or its
 * value without opening the key must skip them. Work that deletes keys should. */
#ifndef TORC_VALUE_IN_USE_H
#define TORC_VALUE_IN_USE_H

#include "common/base/map.h"
#include "common/base/panic.h"

struct entry;

extern thread_local struct map entries_in_use; /* address → number of readers */

size_t entry_reader_count(const struct entry *e);
void entry_add_readers(const struct entry *e, int more);

static inline bool entry_is_in_use(const struct entry *e) {
    return unlikely(entries_in_use.count != 0) && entry_reader_count(e);
}

#endif
