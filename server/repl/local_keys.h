/* Keys with a deadline that clients gave to a replica that lets them write. Its primary does not know them,
 * so they are this server's to expire. */
#ifndef TORC_REPL_LOCAL_KEYS_H
#define TORC_REPL_LOCAL_KEYS_H

#include "server/keyspace/keyspace.h"

struct local_keys {
    struct keyspace *keyspace; /* borrowed */
    struct unit_observer observer;
    struct map keys; /* number of the database and name → itself */
};

void local_keys_init(struct local_keys *o, struct keyspace *ks);
void local_keys_deinit(struct local_keys *o);
/* Whether clients write to a replica now. */
void local_keys_watch(struct local_keys *o, bool on);
/* Each second: deletes those that are due. */
void local_keys_expire(struct local_keys *o);

#endif
