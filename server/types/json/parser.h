/* The parser behind parse.h, for documents of any size. It can work in steps. */
#ifndef TORC_JSON_PARSER_H
#define TORC_JSON_PARSER_H

#include "server/types/json/builder.h"

/* The owner sets the first three members, and zeroes the rest. */
struct json_parser {
    struct json_builder *builder;
    struct slice text;
    const struct json_precision *precision; /* NULL: numbers stay as they are */
    size_t offset;                          /* of the next byte, or of the error */
    const char *error;
};

/* Parses about so many bytes more. It is through when the builder is complete. False: the text is invalid,
 * and the caller aborts the builder. */
bool json_parser_step(struct json_parser *p, size_t bytes);
/* Appends the error with its line and column, in RedisJSON's words. */
void json_parser_describe(const struct json_parser *p, struct buf *out);

#endif
