/* The local variables of a library outlive the calls of its functions, and no trial can undo their changes.
 */
#ifndef TORC_SCRIPT_UPVALUES_H
#define TORC_SCRIPT_UPVALUES_H

#include "server/script/lua/vm.h"

/* Whether a function, given by its reference in the registry, reaches an upvalue that is no function. */
bool upvalues_hold_data(lua_State *L, int function);
/* A digest of all data that it reaches through upvalues; 0 if that is too much, or cannot be inspected. */
uint64_t upvalues_digest(lua_State *L, int function);

#endif
