/* A signal is a command by which a program announces finished work, such as a push or a deletion
 * (common/commands/signal.h). It must wait for its client's earlier writes. It waits in the client's signal
 * queue, so that the rest of the pipeline can go on:
 *
 *      client   SET a   DEL x   SET b   DEL y   GET x
 *      first    SET a           SET b
 *      second           DEL x           DEL y   GET x
 *
 * Requests overtake queued ones, as SET b does here, only in a pipeline with many signals.
 *
 * Later requests for a signal's slots always join the queue. A request can join the queue, or overtake a
 * queued request, if it has one slot or can be split by slot. A queued request waits only for older requests,
 * as detours and probes do, so there is no deadlock. */
#ifndef TORC_PROXY_SIGNAL_QUEUE_H
#define TORC_PROXY_SIGNAL_QUEUE_H

#include "proxy/clients/client.h"
#include "proxy/ordering/order.h"

/* The effects for which a request with this footprint can wait in the signal queue. */
uint64_t signal_queue_awaits(const struct footprint *f);
/* Whether a request must stay behind a request in the signal queue. Call it for each of the request's
 * places. */
bool signal_queue_precedes(const struct client *c, const struct footprint *f, uint32_t place);

/* These add the client's latest request to its signal queue. `text` is copied. */
void signal_queue_add(struct request *r, const struct footprint *f, const struct slice *argv, int argc,
                      struct slice text);
/* Call it before signal_queue_add, for each further slot of a request with several slots. */
void signal_queue_add_place(struct request *r, const struct footprint *f, uint32_t place);
/* Adds one part of a split request. All parts must be added, and they leave the queue together. */
void signal_queue_add_part(struct request *part, const struct footprint *f, struct slice text);
/* Adds a request that `owner` sends by itself. `resume` is called once, when the request leaves the queue. If
 * it gets an `error`, it must fail the request. */
typedef void signal_queue_resume(void *owner, const char *error);
void signal_queue_add_owned(struct request *whole, const struct footprint *f, signal_queue_resume *resume,
                            void *owner);
/* Call it before the client changes its database. SELECT counts as a signal, so that a short pipeline keeps
 * its order. */
void signal_queue_add_select(struct client *c);
/* Resets the count of switches between kinds of signal, so that later signals again wait for the earlier
 * signals of all other kinds. */
void signal_queue_end_alternation(struct client *c);

/* For client_hooks. The first sends the requests whose turn has come. The second frees the queue, and fails
 * the requests that are still in it. */
void signal_queue_release(struct client *c);
void signal_queue_leave(struct client *c);

#endif
