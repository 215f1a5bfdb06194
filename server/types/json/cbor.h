/* Reads the CBOR (RFC 8949) in which Redis 8.8 saves documents, with the typed arrays of RFC 8746. */
#ifndef TORC_JSON_CBOR_H
#define TORC_JSON_CBOR_H

#include "server/types/json/builder.h"

/* The owner sets the first two members, and zeroes the rest. */
struct json_cbor {
    struct json_builder *builder;
    struct slice rest;
    uint64_t array_tag; /* of the typed array that is open; 0: none */
};

/* Reads about so many bytes more. It is through when the builder is complete. False: the input is invalid. */
bool json_cbor_step(struct json_cbor *c, size_t bytes);

#endif
