/* Writes that undo a saving of memory: shared field names, or compression.
 *
 * Most have COMMAND_DENYOOM. The others need little or no memory in Redis, but here they can multiply a
 * value's size. Such a call passes the gate of `maxmemory` as if it had that flag. */
#ifndef TORC_EXEC_SAVINGS_H
#define TORC_EXEC_SAVINGS_H

#include "server/keyspace/request/call.h"

/* Whether the command is one of those others. */
bool savings_are_at_risk(const struct command_spec *spec, const struct slice *argv, int argc);
/* Whether it is, and this call would undo the saving of its key. */
bool savings_are_undone(const struct call *call);
/* The same for any write, which may then keep the saving after all. */
bool savings_may_be_undone(const struct call *call);

#endif
