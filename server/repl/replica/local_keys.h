/* Keys with a TTL that clients wrote to a writable replica. The primary does not know them, so the replica
 * must expire them itself. */
#ifndef TORC_REPL_LOCAL_KEYS_H
#define TORC_REPL_LOCAL_KEYS_H

#include "server/keyspace/keyspace.h"

struct local_keys {
    struct keyspace *keyspace; /* borrowed */
    struct unit_observer observer;
    struct map keys; /* a set of database index + key name */
};

void local_keys_init(struct local_keys *o, struct keyspace *ks);
void local_keys_deinit(struct local_keys *o);
/* Turns tracking on while this server is a writable replica. */
void local_keys_watch(struct local_keys *o, bool on);
/* Call each second. Deletes the keys that have expired. */
void local_keys_expire(struct local_keys *o, int64_t now_ms);

#endif
