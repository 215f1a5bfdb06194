/* A JSON document as the value of a key. */
#ifndef TORC_JSON_DOCUMENT_H
#define TORC_JSON_DOCUMENT_H

#include "server/types/json/value.h"
#include "server/value/entry.h"

/* Holds a compressed document while it is read. It needs no initialisation. */
struct json_scratch {
    uint8_t bytes[ENTRY_BYTES_MAX];
};

bool json_is_document(const struct entry *e);
/* The value borrows from both arguments. An entry that is not compressed needs no scratch. */
struct json_value json_root(const struct entry *e, struct json_scratch *scratch);

#endif
