/* A B+ tree of items that are addressed by their index. An empty tree is an empty leaf (node.h). A function
 * that changes a tree takes its root, and returns the new one. */
#ifndef TORC_JSON_TREE_H
#define TORC_JSON_TREE_H

#include "server/types/json/node.h"

/* Changes the one value in the buffer, which owns it. */
typedef void json_update(void *arg, struct buf *value);

/* The items of a leaf, from the one with that index on. */
struct json_items json_tree_seek(const struct json_node *root, size_t index);
/* In a tree of names: the first item that is not below `key`, or NULL. *index is where `key` belongs. */
const uint8_t *json_tree_search(const struct json_node *root, uint64_t key, size_t *index);

/* Inserts one item, or any number of elements. Takes the large values among them. */
struct json_node *json_tree_insert(struct json_node *root, size_t index, struct json_items items,
                                   struct json_garbage *garbage);
struct json_node *json_tree_remove(struct json_node *root, size_t index, size_t count,
                                   struct json_garbage *garbage);
struct json_node *json_tree_update(struct json_node *root, size_t index, json_update *update, void *arg,
                                   struct json_garbage *garbage);

#endif
