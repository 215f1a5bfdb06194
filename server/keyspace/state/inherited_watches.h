/* Lets a proxy's WATCH outlast a handover, a move of keys, or a refused EXEC
 * (docs/internals/transactions.md).
 *
 *      former owner, once it takes no writes ── its unchanged watches ──► new owner: keeps them pending,
 *                                                                         and watches before its first write
 *      proxy ── WATCH key, then VERB_WATCHER with the item ─────────────► is that watch still unchanged?
 *
 * So the key is watched at every moment at which it can be written. An item is `<run id>:<client id> <db>
 * <key>`. A missing item counts as a change, so items may be dropped at any time. No file has them. */
#ifndef TORC_KEYSPACE_STATE_INHERITED_WATCHES_H
#define TORC_KEYSPACE_STATE_INHERITED_WATCHES_H

#include "common/slots/slot_set.h"
#include "server/keyspace/state/registry.h"

struct inherited_watches {
    struct keyspace *keyspace;
    const char *run_id;     /* borrowed */
    struct map pending;     /* item ─► anything */
    uint64_t pending_epoch; /* in which these begin; 0: they come with a slot move */
    struct map active;      /* item ─► struct inherited (owned) */
    int64_t next_expiry_ms;
};

/* Registers it as state, through which the functions below find it. Without that they do nothing. */
void inherited_watches_init(struct inherited_watches *w, struct keyspace *ks, const char *run_id);
void inherited_watches_deinit(struct inherited_watches *w);
void inherited_watches_tick(struct inherited_watches *w);
bool inherited_watches_is_unchanged(const struct inherited_watches *w, struct slice item);

struct session;
/* Call before an EXEC that has not run ends the session's watches. A proxy may send that EXEC again. */
void inherited_watches_keep(struct keyspace *ks, const struct session *s);

/* A primary that takes no more writes appends its watches to the replication stream. */
void inherited_watches_hand_over(struct keyspace *ks, uint64_t next_epoch);
/* Call before the first write of a primary's epoch. */
void inherited_watches_begin_epoch(struct keyspace *ks, uint64_t epoch);

/* Visits the items whose frozen keys `pins` puts into `slots`. The source inherits all others itself, because
 * losing one key ends all watches of a connection. */
void inherited_watches_export(struct keyspace *ks, const struct pins *pins, const struct slot_set *slots,
                              state_visitor *visit, void *arg);
/* The target calls these when a copy begins, for each item, and before the slots go live. */
void inherited_watches_begin_import(struct keyspace *ks);
void inherited_watches_import(struct keyspace *ks, struct slice item);
void inherited_watches_end_import(struct keyspace *ks);

#endif
