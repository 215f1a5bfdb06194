/* Copies of the parts of a stream that one command may change, by which that command can be taken back. */
#ifndef TORC_TYPES_STREAM_SAVED_H
#define TORC_TYPES_STREAM_SAVED_H

#include "server/types/stream/stream.h"

struct stream_saved;

/* Saves the counts, the ids and the last node, which is enough for adding entries. */
struct stream_saved *stream_saved_create(const struct stream *s);
/* The nodes that a trim to this length may change. */
void stream_saved_add_oldest(struct stream_saved *saved, const struct stream *s, uint64_t length);
/* The nodes that may have ids of these milliseconds, both included. */
void stream_saved_add_times(struct stream_saved *saved, const struct stream *s, uint64_t from, uint64_t to);
/* At most once. It does nothing if there is no such group. */
void stream_saved_add_group(struct stream_saved *saved, const struct stream *s, struct slice name);

/* The stream must differ from its former state only in the saved parts and in added entries. */
void stream_saved_restore(const struct stream_saved *saved, struct stream *s);
void stream_saved_free(struct stream_saved *saved);

#endif
