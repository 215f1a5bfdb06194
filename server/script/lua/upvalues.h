/* The local variables of a library outlive the calls of its functions, and no trial can undo their changes.
 */
#ifndef TORC_SCRIPT_UPVALUES_H
#define TORC_SCRIPT_UPVALUES_H

#include "server/script/lua/vm.h"

/* Whether a function, given by its reference in the registry, reaches an upvalue that is no function. */
bool upvalues_hold_data(lua_State *L, int function);

#endif
