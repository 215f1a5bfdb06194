/* Large objects. A function that changes one takes its NODE_OBJECT, and returns the new one. */
#ifndef TORC_JSON_OBJECT_H
#define TORC_JSON_OBJECT_H

#include "server/types/json/tree.h"

struct json_node *json_object_create(const struct hash_secret *secret);
/* The member's value, or NULL. */
const uint8_t *json_object_find(const struct json_node *object, struct slice name, size_t *index);
/* Appends members, which are encoded as in a flat object and have new names. Takes their large values. */
struct json_node *json_object_append(struct json_node *object, struct json_items members,
                                     struct json_garbage *garbage);
struct json_node *json_object_remove(struct json_node *object, size_t index, struct json_garbage *garbage);
struct json_node *json_object_update(struct json_node *object, size_t index, json_update *update, void *arg,
                                     struct json_garbage *garbage);

#endif
