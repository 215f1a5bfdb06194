/* The allocations of large values.
 *
 *      large string ─► NODE_STRING
 *      large array  ─► NODE_INNER … ─► NODE_ELEMENTS ─► further large values
 *      large object ─► NODE_OBJECT ─┬► NODE_INNER … ─► NODE_MEMBERS ─► further large values
 *                                   └► NODE_INNER … ─► NODE_NAMES
 *
 * Nodes are reference-counted, and copied before a change if they are shared. So a snapshot and the undoing
 * of a failed command each just hold the root. The counts are atomic, because helper threads free nodes too.
 */
#ifndef TORC_JSON_NODE_H
#define TORC_JSON_NODE_H

#include "server/types/json/encoding.h"

enum json_node_kind {
    NODE_STRING,   /* bytes */
    NODE_OBJECT,   /* a struct json_object */
    NODE_INNER,    /* of a tree: each item is a struct json_branch */
    NODE_ELEMENTS, /* a leaf: each item is a value */
    NODE_MEMBERS,  /* a leaf: each item is a name and a value */
    NODE_NAMES,    /* a leaf: each item is a uint64_t, a name's hash above its member's index */
};

struct json_node {
    uint32_t holders;
    enum json_node_kind kind;
    uint32_t size;  /* of the data */
    uint32_t count; /* items in the leaves of this tree */
    union {
        size_t text_bytes;      /* of those items with a comma each, or of a string without its quotes */
        struct json_node *next; /* in the garbage */
    };
    size_t memory_below; /* of all nodes that it leads to */
    uint8_t data[];
};

struct json_branch {
    struct json_node *node;
    uint64_t first_key; /* in a tree of names, the first item */
    size_t count;       /* the node's */
};

struct json_object {
    struct json_node *members;
    struct json_node *names; /* NULL while there are few members */
    const struct hash_secret *secret;
};

/* Nodes without a holder, which still hold their children. Zero-initialised is empty. */
struct json_garbage {
    struct json_node *first;
    size_t bytes;        /* at most so many will be freed */
    size_t copied_bytes; /* of the nodes that were copied because they were shared */
};

/* What changing a value needs. */
struct json_context {
    const struct hash_secret *secret; /* outlives the value */
    struct json_garbage garbage;
};

static inline struct json_node *json_node_of(const uint8_t *large) {
    struct json_node *n;
    memcpy(&n, large + 1, sizeof(void *));
    return n;
}
static inline struct json_branch *json_branches(const struct json_node *n) {
    return (struct json_branch *)(void *)n->data;
}
static inline size_t json_branch_count(const struct json_node *n) {
    return n->size / sizeof(struct json_branch);
}
static inline struct json_object *json_object_of(const struct json_node *n) {
    return (struct json_object *)(void *)n->data;
}
/* The tree of a large array's elements, or of a large object's members. */
static inline const struct json_node *json_tree_of(const uint8_t *large) {
    return *large == TAG_LARGE_OBJECT ? json_object_of(json_node_of(large))->members : json_node_of(large);
}
/* The value of an item of NODE_ELEMENTS or NODE_MEMBERS. */
static inline const uint8_t *json_item_value(const struct json_node *leaf, const uint8_t *item) {
    return leaf->kind == NODE_MEMBERS ? json_skip(item) : item;
}

/* The data is copied. The totals are zero. */
struct json_node *json_node_create(enum json_node_kind kind, const void *data, size_t size);
/* Takes a node, and returns it or a copy, which has no other holder and may be changed. */
struct json_node *json_node_unshare(struct json_node *n, struct json_garbage *garbage);
/* Takes an unshared node, and returns it with `removed` bytes of its data replaced. */
struct json_node *json_node_splice(struct json_node *n, size_t offset, size_t removed, const void *bytes,
                                   size_t added);
/* Frees an unshared node, whose children have another owner now. */
void json_node_free_shell(struct json_node *n);
void json_node_release(struct json_node *n, struct json_garbage *garbage);
size_t json_node_memory(const struct json_node *n); /* with all below it */

/* Frees nodes until the budget (decreased) is spent; true when none is left. */
bool json_garbage_step(struct json_garbage *garbage, size_t *budget);
void json_garbage_free(struct json_garbage *garbage);

/* --- values, flat or large --- */

/* Appends a large value, which takes the node. */
void json_put_large(struct buf *out, struct json_node *n);
/* Makes the flat string at the end of the buffer a large one. */
void json_enlarge_string(struct buf *b, size_t offset);
void json_hold(const uint8_t *value);
/* Appends the value, and holds it. */
void json_put_copy(struct buf *out, const uint8_t *value);
/* Copies all shared nodes of the value. Nothing stays shared for long, because a saved and loaded dataset
 * would then need more memory than the original. */
void json_unshare_all(uint8_t *value, struct json_garbage *garbage);
static inline void json_release(const uint8_t *value, struct json_garbage *garbage) {
    if (json_is_large(value)) json_node_release(json_node_of(value), garbage);
}
static inline size_t json_memory(const uint8_t *value) {
    return json_size(value) + (json_is_large(value) ? json_node_memory(json_node_of(value)) : 0);
}
size_t json_text_length(const uint8_t *value);
/* See value_ops.compact. The cursor starts as 0. Shared nodes stay where they are. */
bool json_compact(uint8_t *value, size_t *cursor, size_t *budget);

#endif
