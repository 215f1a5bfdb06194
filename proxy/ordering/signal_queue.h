/* A signal that waits for earlier writes joins its client's signal queue, so that the pipeline can go on:
 *
 *      client   SET a   DEL x   SET b   DEL y   GET x
 *      first    SET a           SET b
 *      second           DEL x           DEL y   GET x
 *
 * That applies to a pipeline with many signals. While there are only a few, no request passes a queued one.
 *
 * Later requests for a signal's slots always join the queue. A request can join it, or pass a queued one, if
 * it has one slot or could be split by slot. It waits only for older requests, as detours and probes do, so
 * there is no deadlock. */
#ifndef TORC_PROXY_SIGNAL_QUEUE_H
#define TORC_PROXY_SIGNAL_QUEUE_H

#include "proxy/clients/client.h"
#include "proxy/ordering/order.h"

/* Of the effects that a request overlaps, those for which it can wait here. */
uint64_t signal_queue_awaits(const struct footprint *f);
/* Whether a request must stay behind one in the signal queue. Ask for each of its places. */
bool signal_queue_precedes(const struct client *c, const struct footprint *f, uint32_t place);

/* These add the client's latest request to its signal queue. `text` is copied. */
void signal_queue_add(struct request *r, const struct footprint *f, const struct slice *argv, int argc,
                      struct slice text);
/* Before signal_queue_add, for each further slot of a request that spans several. */
void signal_queue_add_place(struct request *r, const struct footprint *f, uint32_t place);
/* All parts of a request must be added, and they leave together. */
void signal_queue_add_part(struct request *part, const struct footprint *f, struct slice text);
/* For a request that its owner sends. `resume` is called once; with an `error`, it must fail the request. */
typedef void signal_queue_resume(void *owner, const char *error);
void signal_queue_add_owned(struct request *whole, const struct footprint *f, signal_queue_resume *resume,
                            void *owner);
/* Before a change of database. It counts as a signal, so that a short pipeline keeps its order. */
void signal_queue_add_select(struct client *c);
/* Later signals wait for those of other kinds so far, however often the kinds have alternated. */
void signal_queue_end_alternation(struct client *c);

/* For client_hooks: sends the requests whose turn has come, and drops all. */
void signal_queue_release(struct client *c);
void signal_queue_leave(struct client *c);

#endif
