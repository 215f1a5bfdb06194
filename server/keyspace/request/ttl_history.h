/* What is known of the TTL of recently settled regional counters, even after their keys have gone. A late
 * increment needs it (docs/internals/regional-counters.md). It is a cache of fixed size, in no file. */
#ifndef TORC_KEYSPACE_TTL_HISTORY_H
#define TORC_KEYSPACE_TTL_HISTORY_H

#include "common/base/slice.h"

struct call;

struct ttl_record {
    uint64_t id : 63;
    uint64_t is_permanent : 1;  /* it was last seen without a TTL, and no EXPIRE has come since */
    int64_t stamp, deadline_ms; /* of the latest EXPIRE; 0: none */
};

/* It starts zeroed. */
struct ttl_history {
    struct ttl_record *records; /* NULL before the first */
    int64_t stamp;
};

/* Orders reads and EXPIREs. It follows the clock, so the stamps of another server are roughly comparable. */
int64_t ttl_history_stamp(struct ttl_history *h, int64_t now_ms);
/* Finds or adds the key's record, which is valid until the next use. */
struct ttl_record *ttl_history_use(struct ttl_history *h, const struct call *call, struct slice key);
/* Does nothing unless the key has a record. */
void ttl_history_note_expire(struct ttl_history *h, const struct call *call, struct slice key,
                             int64_t deadline_ms);
void ttl_history_deinit(struct ttl_history *h);

#endif
