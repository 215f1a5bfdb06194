/* A fill asks a key's primary for one cache entry, on behalf of all clients that miss it meanwhile.
 *
 *      PTTL key, the read itself, and for a hash HPTTL ─► tracking connection ─► entry, waiting clients
 *
 * If the entry is dropped meanwhile, the clients that already wait get the reply, and it is not kept. */
#ifndef TORC_PROXY_CACHE_FILL_H
#define TORC_PROXY_CACHE_FILL_H

#include "proxy/cache/store.h"
#include "proxy/clients/client.h"

/* A read of the key argv[1]. Everything is borrowed. */
struct cache_read {
    struct clients *clients;
    struct cache_store *store;
    uint64_t conns_id; /* the cache's tracking connections */
    const struct command_spec *spec;
    const struct slice *argv;
    int argc, db;
    uint8_t proto;
};

/* Whether the command reads one key, and its reply changes only if that key is written or expires. */
bool cache_fill_supports(const struct command_spec *spec, int argc);
/* How many commands a fill sends besides the read itself. */
int cache_fill_extra_commands(const struct command_spec *spec);
/* Starts the fill of a new entry. `waiter` is a deferred request (deferred.h), which the fill finishes. */
void cache_fill_start(const struct cache_read *read, struct cache_entry *e, struct request *waiter);
void cache_fill_join(struct cache_fill *fill, struct request *waiter);

#endif
