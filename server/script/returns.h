/* LuaJIT drops the caller's frame in a tail call, so an error in `return redis.call(…)` would have no line
 * number. Where it changes nothing else, such a return is rewritten to `return (redis.call(…))`, which is not
 * a tail call. */
#ifndef TORC_SCRIPT_RETURNS_H
#define TORC_SCRIPT_RETURNS_H

#include "common/base/buf.h"
#include "server/script/vm.h"

/* Appends the rewritten script. Line numbers do not change, and code that is not understood is left as it
 * is. */
void returns_keep_frames(struct slice script, struct buf *out);

/* Like luaL_loadbuffer for source text. Loads the rewritten script, or the original if that does not
 * compile. */
int returns_load(lua_State *L, struct slice script, const char *name);

/* Like luaL_loadbufferx in text mode, but does not skip a first line that starts with #. LuaJIT would; Lua
 * 5.1 does so only in files. */
int returns_load_text(lua_State *L, struct slice text, const char *name);

#endif
