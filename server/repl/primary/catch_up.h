/* A catch-up on the primary's side: a full sync that leaves out the keys which the replica has already.
 * catch_up.c describes the protocol, and merge.h is the replica's side. */
#ifndef TORC_REPL_CATCH_UP_H
#define TORC_REPL_CATCH_UP_H

#include "server/persist/persist.h"
#include "server/repl/primary/replicas.h"

#define CATCH_UP_LEAF_KEYS  3
#define CATCH_UP_LEAVES_MAX ((uint32_t)1 << 28)

struct catch_up_run;

struct catch_up {
    struct persist *persist; /* borrowed, as are the next two */
    struct replicas *replicas;
    const int *timeout_s;
    struct unit_observer observer;
    struct catch_up_run *run; /* owned; with the one replica in CATCH_UP_COMPARING or later; or NULL */
    uint64_t sent, given_up;  /* catch-ups that were sent whole, and that became full syncs here */
};

/* The first three members are set. */
void catch_up_init(struct catch_up *c, struct keyspace *ks);
void catch_up_deinit(struct catch_up *c);
/* Call at the end of a turn, before full_sync_turn. */
void catch_up_turn(struct catch_up *c);
bool catch_up_has_work(const struct catch_up *c);
/* Takes the value of REPLCONF LEAVES. */
void catch_up_add_leaves(struct catch_up *c, struct replica *replica, struct slice leaves);
/* Call right after the snapshot for the replica in CATCH_UP_READY has begun. */
void catch_up_begin_snapshot(struct catch_up *c);
/* Call when that snapshot is complete. Sends the frame that says which leaves it has covered. */
void catch_up_send_selection(struct catch_up *c, const struct replica *replica);

#endif
