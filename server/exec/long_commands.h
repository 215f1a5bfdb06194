/* Which commands can run in slices, which keys they read, and how much work they have. */
#ifndef TORC_EXEC_LONG_COMMANDS_H
#define TORC_EXEC_LONG_COMMANDS_H

#include "server/keyspace/request/call.h"

#define LONG_WORK 2048 /* elements; less takes about a millisecond at most */

bool long_command_is_known(const struct command_spec *spec);
/* A generous estimate, in elements. 0: this call cannot run in slices. */
size_t long_command_work(const struct call *call);
/* The argument of the next key behind `after` whose value the command reads; 0: none. Begin with 0. */
int long_command_next_source(const struct call *call, int after);
/* The key's entry, due or not. It has no side effect. */
const struct entry *long_command_peek(const struct call *call, int arg);

#endif
