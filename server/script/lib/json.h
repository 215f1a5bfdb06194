/* Shared by the cjson encoder and decoder: the settings of one `cjson` instance. Scripts create more
 * instances with cjson.new. */
#ifndef TORC_SCRIPT_JSON_H
#define TORC_SCRIPT_JSON_H

#include <luajit-2.1/lua.h>

enum { JSON_INVALID_ERROR, JSON_INVALID_WRITE, JSON_INVALID_NULL };

struct json_settings {
    int sparse_convert, sparse_ratio, sparse_safe; /* when sparse arrays become objects or errors */
    int encode_depth_max, decode_depth_max;
    int precision; /* digits of a number */
    int keep_buffer;
    int encode_invalid; /* JSON_INVALID_*: how NaN and infinities are encoded */
    int decode_invalid;
    int marks_arrays; /* decoded arrays get a metatable, by which an empty one is encoded as [] again */
};

/* The field of a metatable that makes its table an array. */
#define JSON_ARRAY_MARK "__is_cjson_array"

/* Both pop nothing and push one value; errors are raised. */
void json_encode(lua_State *L, const struct json_settings *settings, int index);
void json_decode(lua_State *L, const struct json_settings *settings, int index);

#endif
