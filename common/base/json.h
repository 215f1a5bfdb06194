/* Writes JSON on one line. A zero-initialised writer is empty.
 *
 *      json_open(&j, NULL, '{');  json_int(&j, "keys", 7);  json_close(&j, '}');  json_print(&j);
 *
 * `name` is the member's name within an object, and NULL elsewhere. */
#ifndef TORC_BASE_JSON_H
#define TORC_BASE_JSON_H

#include "common/base/buf.h"

struct json {
    struct buf text;
    bool needs_comma;
};

void json_open(struct json *j, const char *name, char bracket);
void json_close(struct json *j, char bracket);
void json_string(struct json *j, const char *name, const char *value);
void json_int(struct json *j, const char *name, int64_t value);
void json_uint(struct json *j, const char *name, uint64_t value);
void json_number(struct json *j, const char *name, double value); /* null if it is not finite */
void json_bool(struct json *j, const char *name, bool value);
void json_null(struct json *j, const char *name);
/* Prints the line to standard output, and leaves the writer empty. */
void json_print(struct json *j);

#endif
