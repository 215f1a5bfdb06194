/* Changes of a value that a buffer owns. It becomes large or flat as its size demands. Values that are passed
 * in are copied or held, and must lie outside the buffer. The caller checks kinds, indexes and limits
 * beforehand. */
#ifndef TORC_JSON_EDIT_H
#define TORC_JSON_EDIT_H

#include "server/types/json/tree.h"
#include "server/types/json/value.h"

static inline struct json_value json_value_in(const struct buf *b) {
    return (struct json_value){json_bytes(b)};
}

/* Releases all values in the buffer, and empties it. */
void json_discard(struct json_context *c, struct buf *values);
void json_replace(struct json_context *c, struct buf *value, struct json_value replacement);
/* Calls `update` for the value that the indexes lead to, one for each level. */
void json_update_at(struct json_context *c, struct buf *value, const uint32_t *indexes, size_t depth,
                    json_update *update, void *arg);

void json_insert(struct json_context *c, struct buf *array, size_t index, struct json_items elements);
/* The object has no member of that name. */
void json_add_member(struct json_context *c, struct buf *object, struct slice name, struct json_value value);
/* Removes elements, or one member. As in RedisJSON, the last member takes its place. */
void json_remove(struct json_context *c, struct buf *container, size_t index, size_t count);
void json_extend_string(struct json_context *c, struct buf *string, struct slice suffix);
/* Applies a merge patch (RFC 7396). */
void json_merge(struct json_context *c, struct buf *value, struct json_value patch);

/* A large array or object of these items, whose large values it takes. */
struct json_node *json_enlarge(struct json_context *c, bool object, struct json_items items);

#endif
