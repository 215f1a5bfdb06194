/* What becomes of a command whose linked key (server/keyspace/request/linked.h) is on another shard, locked
 * or moving:
 *
 *      in a transaction across shards      the key is missed, and the next attempt has it
 *      in a script or EXEC on trial        the trial is undone, and the proxy sends it to a coordinator
 *      on a connection that clients share  it halts, and comes again on another
 *      otherwise                           this server coordinates it */
#ifndef TORC_EXEC_LINKED_KEYS_H
#define TORC_EXEC_LINKED_KEYS_H

#include "common/commands/across.h"
#include "server/exec/exec.h"
#include "server/keyspace/request/linked.h"

/* Where the links of a key lead. Votes hold these numbers. */
enum link_span { LINKS_NONE, LINKS_IN_SLOT, LINKS_ANYWHERE };

enum link_span linked_keys_span(struct keyspace *ks, int db, struct slice name);
/* Whether the command may use a key in another slot than its own, if their links have this span. */
bool linked_keys_may_leave_slot(const struct command_spec *spec, enum link_span span);
/* The same by the present values, for a command or for all those of an EXEC. */
bool linked_keys_request_may_leave_slot(const struct call *call);

/* The write unit's `reach`. */
bool linked_keys_reach(void *exec, struct call *call, const struct key_link *link);
/* `coordinate` runs a command as a transaction, or returns false if this server cannot. */
void exec_set_coordinator(struct exec *x, bool (*coordinate)(void *owner, struct call *call), void *owner);

#endif
