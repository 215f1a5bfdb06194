/* What a client has written, so that the cache never hides it from that client.
 *
 *      write sent ─► the client's reads of its keys bypass the cache ─► answered ─► their entries are dropped
 *
 * This does not depend on invalidations, which come on another connection and may be late. */
#ifndef TORC_PROXY_CACHE_OWN_WRITES_H
#define TORC_PROXY_CACHE_OWN_WRITES_H

#include "proxy/cache/store.h"
#include "proxy/clients/client.h"

#define OWN_WRITES_MAX 64 /* more keys in flight count as a write of any key */

struct own_write {
    uint64_t hash;   /* of the key */
    uint64_t serial; /* it has been answered once the client's requests up to this one have */
};

/* Zero-initialised is valid. */
struct own_writes {
    struct own_write *keys; /* owned; oldest first. NULL until the first write */
    unsigned count;
    uint64_t any_key_serial; /* like own_write.serial, for a write that may change any key; 0: none */
    uint64_t entries_after;  /* the client may use only entries with a greater serial */
};

/* Whether the command may change data. */
bool own_writes_applies(const struct command_spec *spec);
/* Both note a write of the command that is being dispatched, or queued in MULTI. */
void own_writes_add_key(struct own_writes *w, uint64_t hash);
void own_writes_add_any_key(struct own_writes *w);
/* Called before each command of the client. Drops the entries of the writes that have been answered. */
void own_writes_settle(struct own_writes *w, const struct client *c, struct cache_store *store);
/* Whether a write in flight may change the key. */
bool own_writes_cover(const struct own_writes *w, uint64_t hash);
void own_writes_deinit(struct own_writes *w);

/* Whether the client's requests up to this serial have all been answered. */
static inline bool own_requests_answered(const struct client *c, uint64_t serial) {
    return c->first == NULL || c->first->serial > serial;
}

#endif
