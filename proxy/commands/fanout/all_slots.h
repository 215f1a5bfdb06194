/* KEYS, DBSIZE, RANDOMKEY, FLUSHALL and FLUSHDB in a deployment whose slots can move. The source and the
 * target of a move switch at different moments, so a command that is sent to both may see a slot twice or not
 * at all. */
#ifndef TORC_PROXY_ALL_SLOTS_H
#define TORC_PROXY_ALL_SLOTS_H

#include "proxy/clients/transactions/amendments.h"
#include "proxy/commands/fanout/gather.h"

bool all_slots_applies(const struct client *c, const struct command_spec *spec);
/* The client must have nothing in flight. Its next command waits for the reply, because this one may be
 * repeated. */
/* `merge` is like a gather's `finished`, with `exec` as the owner; NULL: the parts are merged by their kind.
 * `whole` is deferred, and `exec` is NULL outside a transaction. */
void all_slots_run(struct request *whole, struct amendments *exec, struct slice text,
                   bool (*merge)(struct gather *g));

#endif
