/* The commands that rebuild a stream: the members of its command_ops (server/value/type.h). */
#ifndef TORC_TYPES_STREAM_REBUILD_H
#define TORC_TYPES_STREAM_REBUILD_H

#include "server/value/value_commands.h"

void stream_rebuild_begin(struct command_writer *w, const struct entry *e);
void stream_rebuild_piece(struct command_writer *w, const void *piece);
void stream_take_apart(struct command_writer *w, struct entry *e);

#endif
