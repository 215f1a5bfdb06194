/* JSON for the cjson library. JSON's null is a light userdata with the address NULL. */
#ifndef TORC_SCRIPT_JSON_H
#define TORC_SCRIPT_JSON_H

#include <luajit-2.1/lua.h>

/* The settings of a library instance are an array of int with these indexes. */
enum cjson_setting {
    CJSON_SPARSE_AS_OBJECT,
    CJSON_SPARSE_RATIO,
    CJSON_SPARSE_SAFE_LENGTH,
    CJSON_ENCODE_DEPTH_MAX,
    CJSON_ENCODE_DIGITS,
    CJSON_ENCODE_NONFINITE,
    CJSON_KEEP_BUFFER, /* has no effect */
    CJSON_DECODE_DEPTH_MAX,
    CJSON_DECODE_LAX_NUMBERS,
    CJSON_DECODE_MARKS_ARRAYS,
    CJSON_SETTINGS
};
enum { CJSON_OFF, CJSON_ON, CJSON_AS_NULL }; /* the values of a switch */

#define CJSON_ARRAY_MARK "__is_cjson_array" /* in a metatable: the table is an array, even if it is empty */

/* Each converts the first argument, and pushes the result or raises an error. */
void cjson_encode(lua_State *L, const int *settings);
void cjson_decode(lua_State *L, const int *settings, int array_metatable_index);

#endif
