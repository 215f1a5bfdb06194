/* A script may use undeclared keys of any shard. While it is in flight, its client's later commands wait,
 * except those for its slot: the server halts or redirects them together with the script (detour.h). Earlier
 * commands need no barrier, because a script goes across shards only after their replies.
 *
 * A script whose text proves that it uses only its declared keys is exempt.
 *
 * A time-series command may use the other series of a rule. It holds back only commands that could use that
 * series, and not those of its own kind, so that samples stay pipelined. */
#ifndef TORC_PROXY_SCRIPT_BARRIER_H
#define TORC_PROXY_SCRIPT_BARRIER_H

#include "proxy/clients/client.h"

/* Notes a command that is about to be sent to `place`, or queued in MULTI. */
void script_barrier_note(struct client *c, const struct command_spec *spec, const struct slice *argv,
                         int argc, int64_t place, bool is_queued);
/* For a client with barrier.is_set: whether a command for `place` must wait until the queue is empty. */
bool script_barrier_holds(struct client *c, const struct command_spec *spec, const struct slice *argv,
                          int argc, int64_t place);

#endif
