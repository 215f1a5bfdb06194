/* A signal that waits for earlier writes is held in its client's queue, so that the pipeline can go on:
 *
 *      client   SET a   DEL x   SET b   DEL y   GET x
 *      first    SET a           SET b
 *      second           DEL x           DEL y   GET x
 *
 * That holds for a pipeline with many signals. While there are only a few, no request passes a held one.
 *
 * Later requests for its slots are always held behind it. A request can be held, or can pass a held one, if
 * it has one slot or could be split by slot. It waits only for older requests, as detours and probes do, so
 * there is no deadlock. */
#ifndef TORC_PROXY_HELD_H
#define TORC_PROXY_HELD_H

#include "proxy/clients/client.h"
#include "proxy/ordering/order.h"

/* Of the effects that a request overlaps, those for which it can wait here. */
uint64_t held_awaits(const struct footprint *f);
/* Whether a request must stay behind one that is held. Ask for each of its places. */
bool held_precedes(const struct client *c, const struct footprint *f, uint32_t place);

/* These hold the last request of a client's queue. `text` is copied. */
void held_add(struct request *r, const struct footprint *f, const struct slice *argv, int argc,
              struct slice text);
/* Before held_add, for each further slot of a request that spans several. */
void held_add_place(struct request *r, const struct footprint *f, uint32_t place);
/* All parts of a request must be added, and they leave together. */
void held_add_part(struct request *part, const struct footprint *f, struct slice text);
/* For a request that its owner sends. `resume` is called once; with an `error`, it must fail the request. */
typedef void held_resume(void *owner, const char *error);
void held_add_owned(struct request *whole, const struct footprint *f, held_resume *resume, void *owner);
/* Before a change of database. It counts as a signal, so that a short pipeline keeps its order. */
void held_add_select(struct client *c);
/* Later signals wait for those of other kinds so far, however often the kinds have alternated. */
void held_end_alternation(struct client *c);

/* For client_hooks: sends the requests whose turn has come, and drops all. */
void held_release(struct client *c);
void held_leave(struct client *c);

#endif
