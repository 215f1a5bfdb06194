/* Reading the values of a JSON document. A value is borrowed, and valid until its document changes or moves.
 */
#ifndef TORC_JSON_VALUE_H
#define TORC_JSON_VALUE_H

#include "common/base/slice.h"

#define JSON_DEPTH_MAX 128 /* arrays and objects within each other */

enum json_kind { JSON_NULL, JSON_BOOLEAN, JSON_INTEGER, JSON_FLOAT, JSON_STRING, JSON_ARRAY, JSON_OBJECT };

/* The fields are private (encoding.h). */
struct json_value {
    const uint8_t *body;
    uint8_t tag;
};

enum json_kind json_kind_of(struct json_value v);
static inline bool json_is_number(struct json_value v) {
    enum json_kind kind = json_kind_of(v);
    return kind == JSON_INTEGER || kind == JSON_FLOAT;
}
bool json_as_boolean(struct json_value v);
int64_t json_as_integer(struct json_value v);
double json_as_double(struct json_value v);       /* of either kind of number */
struct slice json_as_string(struct json_value v); /* UTF-8, without quotes and escapes */

size_t json_count(struct json_value container);
bool json_member(struct json_value object, struct slice name, struct json_value *out);
/* Converts an array of exactly `count` numbers; false for any other value. */
bool json_as_doubles(struct json_value v, double *out, size_t count);

/* for (struct json_iterator it = json_iterate(container); json_next(&it);) */
struct json_iterator {
    struct json_value value;
    struct slice name; /* in an object */
};
struct json_iterator json_iterate(struct json_value container);
bool json_next(struct json_iterator *it);

#endif
