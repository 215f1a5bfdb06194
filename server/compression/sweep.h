/* A pass over the keys, bucket by bucket, that brings each string into the form that it should have. */
#ifndef TORC_COMPRESSION_SWEEP_H
#define TORC_COMPRESSION_SWEEP_H

#include "server/compression/encoder.h"
#include "server/keyspace/database.h"

struct sweep_rules {
    struct value_encoder *encoder; /* borrowed; NULL: nothing is compressed, and everything decompressed */
    bool retry;                    /* try again what an earlier dictionary could not compress */
    bool at_once;                  /* compress strings that were just written, too */
    bool may_grow;                 /* there is memory for decompressing */
};

/* A zeroed one is at the beginning. It holds no pointer, so anything may happen to the keys between steps. */
struct sweep {
    int db_index;
    uint32_t table;
    size_t bucket;
    uint64_t visited, changed; /* keys so far */
};

/* Visits one bucket. Returns false at the end of the keyspace, or of the database. */
bool sweep_step(struct sweep *sweep, struct keyspace *ks, const struct sweep_rules *rules);
bool sweep_step_database(struct sweep *sweep, struct database *db, const struct sweep_rules *rules);
/* Visits one entry, which may move. Returns whether its form changed. */
bool sweep_entry(struct table_pos pos, const struct sweep_rules *rules);

#endif
