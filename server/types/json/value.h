/* Reading the values of a JSON document. A value is borrowed, and valid until its document changes or moves.
 */
#ifndef TORC_JSON_VALUE_H
#define TORC_JSON_VALUE_H

#include "common/base/slice.h"

#define JSON_DEPTH_MAX 127 /* arrays and objects within each other */

/* An integer above INT64_MAX keeps its digits, but is read as a float. */
enum json_kind { JSON_NULL, JSON_BOOLEAN, JSON_INTEGER, JSON_FLOAT, JSON_STRING, JSON_ARRAY, JSON_OBJECT };

struct json_value {
    const uint8_t *at; /* see encoding.h */
};

enum json_kind json_kind_of(struct json_value v);
static inline bool json_is_number(struct json_value v) {
    enum json_kind kind = json_kind_of(v);
    return kind == JSON_INTEGER || kind == JSON_FLOAT;
}
static inline bool json_is_container(struct json_value v) {
    return json_kind_of(v) >= JSON_ARRAY;
}
bool json_as_boolean(struct json_value v);
int64_t json_as_integer(struct json_value v);
double json_as_double(struct json_value v);       /* of either kind of number */
struct slice json_as_string(struct json_value v); /* UTF-8, without quotes and escapes */

size_t json_count(struct json_value container);
bool json_member(struct json_value object, struct slice name, struct json_value *out);
/* The same, which also tells the member's index. */
bool json_find(struct json_value object, struct slice name, struct json_value *out, size_t *index);
struct json_value json_child(struct json_value container, size_t index);
/* Members may differ in their order. With `strict`, 1 differs from 1.0. */
bool json_equal(struct json_value a, struct json_value b, bool strict);
int json_compare_numbers(struct json_value a, struct json_value b);

/* for (struct json_iterator it = json_iterate(container); json_next(&it);) */
struct json_iterator {
    struct json_value value;
    struct slice name; /* in an object */
    size_t index;      /* of the value */
    /* The rest is private. */
    const uint8_t *at, *end;
    const struct json_node *tree;
    bool named;
};
/* `first` is at most the count. */
struct json_iterator json_iterate_from(struct json_value container, size_t first);
static inline struct json_iterator json_iterate(struct json_value container) {
    return json_iterate_from(container, 0);
}
bool json_next(struct json_iterator *it);

#endif
