/* The JSON text of flat values, as RedisJSON prints it. Digests are made of this text, so it never changes.
 */
#ifndef TORC_JSON_TEXT_H
#define TORC_JSON_TEXT_H

#include "server/types/json/encoding.h"

void json_append_flat(struct buf *out, const uint8_t *value);
/* Appends flat elements or members, with a comma behind each. */
void json_append_items(struct buf *out, const uint8_t *at, const uint8_t *end, bool named);
size_t json_flat_text_length(const uint8_t *value);

/* The contents of a string, without quotes. */
void json_append_escaped(struct buf *out, struct slice s);
size_t json_escaped_length(struct slice s);

#endif
