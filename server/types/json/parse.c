/* Runs the parser of parser.h without a keyspace. */
#include "server/types/json/parse.h"
#include "server/types/json/parser.h"

bool json_parse_flat(struct slice text, struct buf *storage, struct json_value *out) {
    struct json_builder builder;
    buf_clear(storage);
    json_builder_init(&builder, NULL, storage);
    if (!json_parser_step(&(struct json_parser){.builder = &builder, .text = text}, SIZE_MAX)) return false;
    *out = json_value_in(storage);
    return true;
}
