/* Bugs that the matrix must find. torc-server-planted is linked with this wrapper around keyspace_arrive, and
 * has the bug that the environment variable TORC_PLANTED names. Each bug is on some paths only. */
#include "server/keyspace/arrival.h"
#include <stdlib.h>
#include <string.h>

static bool is_planted(const char *bug) {
    const char *chosen = getenv("TORC_PLANTED");
    return chosen && strcmp(chosen, bug) == 0;
}

typedef struct table_pos arrive_function(struct database *db, uint64_t hash, struct entry_at old,
                                         struct entry *entry, enum arrival how);
arrive_function __real_keyspace_arrive, __wrap_keyspace_arrive;

struct table_pos __wrap_keyspace_arrive(struct database *db, uint64_t hash, struct entry_at old,
                                        struct entry *entry, enum arrival how) {
    struct keyspace *ks = db->keyspace;
    struct feed_listener *listeners = ks->feed.listeners;
    int64_t compress_above = ks->compress_above;
    bool skips_compression = how == ARRIVAL_COPIED && is_planted("skips-compression");
    if (skips_compression) ks->compress_above = INT64_MAX;
    if (how == ARRIVAL_LOADED && is_planted("skips-feed")) ks->feed.listeners = NULL;
    if (how == ARRIVAL_LOADED && is_planted("drops-ttl"))
        entry = entry_set_deadline(entry, ENTRY_NO_DEADLINE);

    struct table_pos pos = __real_keyspace_arrive(db, hash, old, entry, how);
    ks->feed.listeners = listeners;
    if (skips_compression) ks->compress_above = compress_above;
    return pos;
}
