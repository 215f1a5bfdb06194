/* The `redis` table, whose contents depend on where the code runs. */
#ifndef TORC_SCRIPT_LIB_REDIS_H
#define TORC_SCRIPT_LIB_REDIS_H

#include <luajit-2.1/lua.h>

enum lib_redis_for {
    LIB_REDIS_EVAL,
    LIB_REDIS_FUNCTION, /* a function of a library */
    LIB_REDIS_LOAD,     /* the library itself, while it is loaded: no commands */
};

/* Pushes the table. */
void lib_redis_open(lua_State *L, enum lib_redis_for use);

#endif
