/* Writes values as JSON text. */
#ifndef TORC_JSON_PRINT_H
#define TORC_JSON_PRINT_H

#include "common/base/buf.h"
#include "server/types/json/value.h"

/* Appends the text without any white space. */
void json_append_text(struct buf *out, struct json_value v);

#endif
