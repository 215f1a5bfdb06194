/* Reads the value that a script raised. A script can raise anything, so no function here calls a metamethod:
 * it could raise another error or never return. They need a little memory, so outside a protected call they
 * may only be used while no script runs, when the VM has no memory limit. */
#ifndef TORC_SCRIPT_FAILURE_H
#define TORC_SCRIPT_FAILURE_H

#include "server/script/lua/vm.h"

/* Pushes a field of the table at the positive `index`, or nil. Fields that it inherits from __index tables
 * count. */
void failure_push_field(lua_State *L, int index, const char *name);

/* The message of the error on top of the stack, which is a string or {err = message}; NULL if it has none.
 * May push a value, which keeps the message alive. */
const char *failure_message(lua_State *L);

/* The error handler of scripts. Returns a new table {err, source, line, ignore_error_stats_update}. */
int failure_describe(lua_State *L);

#endif
