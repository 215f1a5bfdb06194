/* What is known of the TTL of recently settled regional counters, even after their keys have gone. A late
 * increment needs it (docs/internals/regional-counters.md). It is a cache of fixed size, and
 * forgets a key that no proxy has used for a week. Its changes are
 * journaled, and snapshots and slot moves carry it, so the next owner of a key knows the same. */
#ifndef TORC_KEYSPACE_TTL_CACHE_H
#define TORC_KEYSPACE_TTL_CACHE_H

#include "server/keyspace/state/registry.h"

struct call;

struct ttl_record {
    uint64_t id;                /* a hash of database and key, the same on all servers */
    int64_t stamp, deadline_ms; /* of the latest EXPIRE; 0: none */
    uint32_t serial;            /* the cache's, when the record was last journaled or loaded */
    uint16_t day;               /* of its latest use, since 1970 */
    uint16_t slot : 14;
    bool is_permanent : 1; /* it was last seen without a TTL, and no EXPIRE has come since */
    bool is_changed : 1;   /* since it was last journaled */
};

/* It starts zeroed, apart from `keyspace`. */
struct ttl_cache {
    struct keyspace *keyspace;  /* borrowed; its `ttls` is set with the first record */
    struct ttl_record *records; /* NULL before the first */
    int64_t stamp;
    uint16_t latest_day;       /* of all records */
    uint32_t serial;           /* counts the records that were journaled or loaded, and wraps */
    struct ttl_record *in_use; /* between ttl_cache_borrow and ttl_cache_return */
    struct buf changes;        /* for the next message */
};

/* Its owner is the struct ttl_cache. */
extern const struct state_kind ttl_cache_state;

/* Orders reads and EXPIREs. It follows the clock, so the stamps of another server are roughly comparable. */
int64_t ttl_cache_stamp(struct ttl_cache *h, int64_t now_ms);

/* Finds or adds the key's record. Only one is borrowed at a time. */
const struct ttl_record *ttl_cache_borrow(struct ttl_cache *h, const struct call *call, struct slice key);
void ttl_cache_return(struct ttl_cache *h, bool is_permanent);
/* Journals the changes of the returned records. The caller ends the unit. */
void ttl_cache_journal(struct ttl_cache *h);

/* Does nothing unless the key has a record. */
void ttl_cache_note_expire(struct ttl_cache *h, const struct call *call, struct slice key,
                           int64_t deadline_ms);
/* Visits the items of ttl_cache_state for the keys of these slots; NULL: of all. */
void ttl_cache_each(const struct ttl_cache *h, const struct slot_set *slots, state_visitor *visit, void *arg);
/* Frees the table once all its records are outdated. */
void ttl_cache_age(struct ttl_cache *h);
void ttl_cache_deinit(struct ttl_cache *h);

#endif
