/* Replies of commands become Lua values, and what a script returns becomes its reply.
 *
 *      RESP2      integer, bulk, array, null, +status, -error ◄─► number, string, table, false, {ok=}, {err=}
 *      and RESP3  map, set, double, big number, verbatim, null ◄─► {map=}, {set=}, {double=}, {big_number=},
 *                                                                 {verbatim_string={string=, format=}}, nil
 */
#ifndef TORC_SCRIPT_CONVERT_H
#define TORC_SCRIPT_CONVERT_H

#include "common/resp/resp_writer.h"
#include <luajit-2.1/lua.h>

/* Pushes the Lua value of one complete reply. */
void convert_push_reply(lua_State *L, const char *bytes, const char *end);
/* Pops the top value and writes it as a reply. `proto` is the script's RESP version. Errors that were counted
 * when their command ran are not counted again; `fresh_error` is called for the others. */
void convert_write_value(lua_State *L, struct resp_writer *w, int proto,
                         void (*fresh_error)(void *owner, const char *code), void *owner);
/* Whether the top value would be written as an error. */
bool convert_is_error(lua_State *L);

/* Pushes {err = text}. `text` starts with an error code, optionally after '-'. `counted` marks it as already
 * counted in the error statistics. */
void convert_push_error(lua_State *L, struct slice text, bool counted);

#endif
