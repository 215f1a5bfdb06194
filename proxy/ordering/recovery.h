/* Keeps a failover from costing a worker its job (docs/internals/receipts.md). A worker's request is
 * protected: if it writes, it is sent with a name, under which the shard keeps a receipt with the reply.
 *
 *      lost connection, or UNCONFIRMED ─► inquiry at the shard's primary ─┬─ the reply ─► the client gets it
 *                                              ▲            │             ├─ it has not run ─► it is resent
 *                                              └─ pause ◄───┘ error       └─ unknown ─► the error
 */
#ifndef TORC_PROXY_RECOVERY_H
#define TORC_PROXY_RECOVERY_H

#include "proxy/clients/client.h"
#include "proxy/servers/backend.h"

/* Makes the client a worker if the command pops or moves an element of a list or a sorted set. */
void recovery_note_command(struct client *c, const struct command_spec *spec);
/* Protects a request that has just been queued, if it can be. A shard keeps one receipt for each client, so
 * it must be the first in the queue. */
void recovery_protect(struct request *whole);

/* Whether none of its client's later commands can overtake `whole` if it is sent again. If so, they wait from
 * now on. */
bool recovery_keeps_order(struct request *whole);

/* Whether an inquiry can settle `r`, to which `b` has given no reply, or UNCONFIRMED. */
bool recovery_is_possible(const struct backend *b, const struct request *r);
/* Begins that inquiry, and takes r->reply. `done` is called once, later. If it `may_resend`, then `r` has not
 * run and never will. Otherwise r->reply is its reply, or the error. `whole` is borrowed during this call. */
void recovery_begin(struct backend *b, struct request *r, struct request *whole,
                    void (*done)(struct thread *t, struct request *r, bool may_resend, void *arg), void *arg);
/* The same for a request of a transaction or for a coordinator, if that is possible. It is then answered,
 * with the error of a request that was never sent if it may be resent. */
bool recovery_take_part(struct backend *b, struct request *r, struct request *whole);

#endif
