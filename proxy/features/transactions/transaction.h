/* MULTI, EXEC, DISCARD, WATCH and UNWATCH, with the keys of any shards.
 *
 * The proxy queues a transaction itself and sends it at EXEC in one piece: MULTI, the commands, EXEC. So a
 * transaction without WATCH needs no connection of its own, and one that met a moved slot, which the server
 * aborted as a whole, can be sent again to the new owner. WATCH takes a connection of its own until EXEC,
 * DISCARD or UNWATCH, since the server remembers the watched keys with it.
 *
 * A transaction whose keys or watches are on several shards goes to their coordinator (across.h). */
#ifndef TORC_PROXY_TRANSACTION_H
#define TORC_PROXY_TRANSACTION_H

#include "common/commands/across.h"
#include "proxy/clients/client.h"
#include "proxy/features/transactions/phases.h"
#include "proxy/ordering/order.h"

/* True: between MULTI and EXEC, so commands are queued. */
bool transaction_queues(const struct client *c);

/* Gives up the client's private connection if the watched keys have moved to another server. EXEC will then
 * renew the watches (watches.h), or answer null. */
void transaction_check_watch(struct client *c);

/* For a client without requests: renews its watches after a change of the map, because a new owner keeps
 * inherited watches only for a while. */
void transaction_tend(struct client *c);

/* Commands that are queued; -1: it is not in MULTI. */
int transaction_length(const struct client *c);

/* Queues a command (its bytes are copied). Outside a deployment, its keys must be on the same shard. */
void transaction_queue(struct client *c, const struct command_spec *spec, struct slice text,
                       struct places places);
/* Queues a command without keys, whose reply may come from `handler`. */
void transaction_queue_amended(struct client *c, const struct command_spec *spec, struct slice text,
                               enum queued_kind kind, amendment_handler *handler);
/* Queues a SELECT of the valid database `db`. */
void transaction_queue_select(struct client *c, const struct command_spec *spec, struct slice text, int db);
/* Takes an EXEC with conditions, whose keys are at `places`, before it is judged. It may come again. */
void transaction_set_conditions(struct client *c, const struct slice *argv, int argc, struct places places);
/* If there are several shards by then, EXEC goes to a coordinator, or aborts unless `can_cross`. */
void transaction_need_only_shard(struct client *c, bool can_cross);
/* Whether EXEC must wait for the client's earlier requests, and its later ones for EXEC. */
bool transaction_runs_alone(const struct client *c);
/* Whether EXEC can begin the client's batch, or be added to it (batch.h). */
bool transaction_fits_batch(const struct client *c);
bool transaction_writes(const struct client *c); /* some queued command may */
/* Whether EXEC would do nothing but run the queued commands. */
bool transaction_is_plain(const struct client *c);
/* The queued commands. They lie in `room`, and are valid in this turn while the transaction is. */
const struct command_words *transaction_commands(const struct client *c, struct buf *room, size_t *count);
/* The fieldsets as the queued commands will leave them; NULL while they change none. */
struct fieldsets **transaction_fieldsets(struct client *c);
/* A command of the transaction was refused: EXEC will abort. */
void transaction_spoil(struct client *c);

/* The five commands. `places` are those of WATCH's keys. With a footprint in `queued`, EXEC joins the signal
 * queue (ordering/signal_queue.h). */
void transaction_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc,
                     struct places places, const struct footprint *queued);
/* Whether EXEC has one slot, and takes a shared connection. */
bool transaction_may_be_queued(const struct client *c);

/* Forgets it, with what is watched (RESET, the end of the client). */
void transaction_drop(struct client *c);
/* The place of its first key, PLACE_NONE or PLACE_CROSS. */
int64_t transaction_place(const struct client *c);
bool transaction_watches(const struct client *c);
size_t transaction_watched_keys(const struct client *c);

#endif
