/* Transactions across shards, as the server's loop sees them. docs/internals/transactions.md has the
 * protocol.
 *
 *      proxy ─► dispatch ─► takeover ─► coordinator ─► links ─────► peers ─► participant      (another server)
 *                                            └─► lock queue, work, safe waits ◄──┘
 *
 * Each primary is both a coordinator and a participant. Without cluster mode only the commands exist. */
#ifndef TORC_TRANSACTION_TRANSACTION_H
#define TORC_TRANSACTION_TRANSACTION_H

#include "server/transaction/coordinator.h"
#include "server/transaction/handover.h"
#include "server/transaction/participant.h"

struct transactions {
    uint64_t bytes_max; /* transaction-max-bytes */
    struct transaction_parts parts;
    bool enabled;   /* in cluster mode, from its start until it is stopped */
    bool leads;     /* the coordinator and the participant act for the primary … */
    uint64_t epoch; /* … of this epoch */
    struct links links;
    struct peers peers;
    struct coordinator coordinator;
    struct participant participant;
    struct handover handover;
    struct map connections; /* session id → the state of a proxy's coordinating connection */
    struct io_timer tick;
    bool tick_due;
    struct transaction_stats stats;
};

/* Call before the configuration is loaded. `t` is zero-initialised and outlives the conf. */
void transactions_register_options(struct transactions *t, struct conf *conf);
void transactions_start(struct transactions *t, const struct transaction_parts *parts);
/* Call until it returns true, while the lock queue and the clients still exist. */
bool transactions_stop(struct transactions *t);
void transactions_deinit(struct transactions *t);

/* The hooks of a turn, if `enabled`, and never while a script has yielded. The first comes before the
 * requests, the second after them, and the third after the lock queue and the safe waits have called back. */
void transactions_follow_role(struct transactions *t);
void transactions_receive(struct transactions *t);
void transactions_flush(struct transactions *t);
/* Whether the loop must not sleep. */
bool transactions_have_work(const struct transactions *t);

/* Answers CLIENT CAPA torc-coordinate and torc-watcher. Returns false for anything else. */
bool transactions_take_capability(void *transactions, struct call *call);

void transactions_register_info(struct transactions *t, struct info_registry *registry);
void transactions_reset_stats(void *transactions);

/* CLUSTER TRANSACTION. Its module is the struct transactions. */
extern const struct command_binding transaction_bindings[];

#endif
