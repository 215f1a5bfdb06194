/* Parses JSON text (RFC 8259). */
#ifndef TORC_JSON_PARSE_H
#define TORC_JSON_PARSE_H

#include "common/base/buf.h"
#include "server/types/json/value.h"

/* Parses a text that is no document of the keyspace. The value lives in `storage`, whose contents are
 * replaced. False: the text is invalid. */
bool json_parse_flat(struct slice text, struct buf *storage, struct json_value *out);

#endif
