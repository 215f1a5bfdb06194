/* The checker of "every write runs once". Clients of the proxy send deep pipelines (pipeline.h) in several
 * pieces, and never time out. history.h judges the replies for each key, and at the end its value on every
 * server. So:
 *
 *      no write runs twice, and the writes to one key keep their order
 *      no read, and no write that changes nothing, sees a later write of its pipeline
 *      a request has not run if its error says so
 *      where no write may be lost, each reply is exactly that of one Redis, and agrees with the final value
 *      while w->no_errors is set, no client gets an error or loses its connection (but see
 * pipeline_may_be_passed)
 *
 * A world has this checker from pipelines_begin on. With several shards it needs migrations. */
#ifndef TORC_TESTS_SIM_FAILOVER_PIPELINES_H
#define TORC_TESTS_SIM_FAILOVER_PIPELINES_H

#include "tests/sim/failover/checker.h"

extern const struct checker pipelines_checker;

/* Returns once the clients are connected. */
void pipelines_begin(struct world *w);
/* Makes each idle client begin a pipeline, and runs the world for `us`. Clients also do that by themselves,
 * but seldom, because the keys stay. */
void pipelines_send(struct world *w, int64_t us);
/* Runs until each client has had a new pipeline answered without an error. Fails the world if that takes
 * long.
 */
void pipelines_await_service(struct world *w);
/* The number of errors so far that say that a write may have run. */
unsigned pipelines_unknown_outcomes(const struct world *w);
/* The number of pushes that the server has applied, and whose clients still wait for their replies. */
unsigned pipelines_unanswered_pushes(const struct world *w, int server);

#endif
