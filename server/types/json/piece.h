/* The pieces in which a document leaves the server (server/value/type.h).
 *
 * Each value has a position, which is about the memory of all that comes before it in the text. A piece is a
 * range of positions, from 0 to json_memory of the root. So a cursor is one number, and the tree leads to it
 * quickly. */
#ifndef TORC_JSON_PIECE_H
#define TORC_JSON_PIECE_H

#include "common/base/buf.h"
#include "server/types/json/value.h"

struct command_writer;

struct json_piece {
    struct json_value root;
    size_t from, to;
};

/* The texts of all pieces add up to that of the document. */
void json_piece_text(const struct json_piece *piece, struct buf *out);
/* The commands of all pieces, in order, rebuild the document. */
void json_piece_commands(const struct json_piece *piece, struct command_writer *w);

#endif
