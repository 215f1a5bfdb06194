/* A pass over the keys, bucket by bucket, that brings each string into the form that it should have. */
#ifndef TORC_COMPRESSION_SWEEP_H
#define TORC_COMPRESSION_SWEEP_H

#include "server/acl/restrictions.h"
#include "server/keyspace/database.h"
#include "server/memory/compression/encoder.h"

/* Whether the key must neither be sampled nor compressed. `users` may be NULL. */
static inline bool sweep_excludes(struct acl *users, const struct entry *e) {
    return users && !acl_key_is_common(users, entry_key(e));
}

struct sweep_rules {
    struct acl *users;             /* the restricted users, for sweep_excludes; may be NULL */
    struct value_encoder *encoder; /* borrowed; NULL: nothing is compressed, and everything decompressed */
    bool retry;                    /* try again what an earlier dictionary could not compress */
    bool at_once;                  /* compress strings that were just written, too */
    bool only_compressed;          /* leave other strings as they are */
    bool may_grow;          /* decompress a retired dictionary's strings that the encoder does not take */
    bool excluded_may_grow; /* decompress a retired dictionary's strings that `users` excludes */
};

/* A zeroed one is at the beginning. It holds no pointer, so anything may happen to the keys between steps. */
struct sweep {
    size_t position; /* of the database, as for stored_database */
    uint32_t table;
    size_t bucket;
    unsigned passed;           /* keys of that bucket which were visited */
    uint64_t visited, changed; /* keys so far */
};

/* Visits one bucket, but without `at_once` only up to the first key that changes. Returns false at the end of
 * the keyspace. */
bool sweep_step(struct sweep *sweep, struct keyspace *ks, const struct sweep_rules *rules);
/* Visits one entry, which may move. Returns whether its form changed. */
bool sweep_entry(struct table_pos pos, const struct sweep_rules *rules);

#endif
