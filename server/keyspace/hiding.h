/* Hides the due elements of a value for one command, on a server that may not delete them: a replica, the
 * target of an import, a paused primary. The primary or the import may still renew them, so the stored value
 * stays as it is for snapshots, digests and the change feed. */
#ifndef TORC_KEYSPACE_HIDING_H
#define TORC_KEYSPACE_HIDING_H

#include "server/keyspace/keyspace.h"

/* The entry has ENTRY_ELEMENTS_EXPIRE. It is borrowed until hiding_end. */
void hiding_begin(struct keyspace *ks, struct entry *e);

static inline bool hiding_is_on(const struct keyspace *ks) {
    return __builtin_expect(ks->hidden_values.len != 0, 0);
}
/* Shows all hidden elements again. Called when the command ends, and before it changes any key. */
void hiding_end(struct keyspace *ks);

#endif
