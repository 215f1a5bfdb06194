/* Members are in a tree, in their order. A second tree leads from the hash of a name to the member's index.
 * Unlike a hash table with pointers, it can be shared and copied by path. The last member takes the place of
 * a removed one, so no other index changes. */
#include "server/types/json/object.h"
#include "common/base/hash.h"
#include "common/base/panic.h"

#define UNINDEXED_MAX 32 /* members that are found by a scan */

static uint64_t name_key(const struct json_object *o, struct slice name) {
    return hash_slice(o->secret, name) << 32;
}

static struct json_node *with_totals(struct json_node *object) {
    const struct json_object *o = json_object_of(object);
    object->count = o->members->count;
    object->text_bytes = o->members->text_bytes;
    object->memory_below = json_node_memory(o->members) + (o->names ? json_node_memory(o->names) : 0);
    return object;
}

struct json_node *json_object_create(const struct hash_secret *secret) {
    struct json_object o = {.members = json_node_create(NODE_MEMBERS, NULL, 0), .secret = secret};
    return with_totals(json_node_create(NODE_OBJECT, &o, sizeof(o)));
}

static const uint8_t *scan(const struct json_node *members, struct slice name, size_t *index) {
    for (size_t first = 0; first < members->count;) {
        struct json_items items = json_tree_seek(members, first);
        const uint8_t *value = json_items_find(items, name, index);
        if (value) {
            *index += first;
            return value;
        }
        first += items.count;
    }
    return NULL;
}

const uint8_t *json_object_find(const struct json_node *object, struct slice name, size_t *index) {
    const struct json_object *o = json_object_of(object);
    if (o->names == NULL) return scan(o->members, name, index);
    for (uint64_t wanted = name_key(o, name), key = wanted;; key++) {
        const uint8_t *item = json_tree_search(o->names, key, index);
        if (item == NULL) return NULL;
        memcpy(&key, item, sizeof(key));
        if (key >> 32 != wanted >> 32) return NULL;
        *index = (uint32_t)key;
        const uint8_t *found = json_tree_seek(o->members, *index).at;
        if (slice_eq(json_flat_string(found), name)) return json_skip(found);
    }
}

static void index_member(struct json_object *o, const uint8_t *name, size_t index,
                         struct json_garbage *garbage) {
    uint64_t key = name_key(o, json_flat_string(name)) | index;
    size_t position;
    json_tree_search(o->names, key, &position);
    o->names = json_tree_insert(o->names, position,
                                (struct json_items){(uint8_t *)&key, (uint8_t *)(&key + 1), 1}, garbage);
}

static void insert_member(struct json_object *o, size_t index, const uint8_t *name,
                          struct json_garbage *garbage) {
    o->members = json_tree_insert(o->members, index, (struct json_items){name, json_skip(json_skip(name)), 1},
                                  garbage);
    if (o->names) index_member(o, name, index, garbage);
}

struct json_node *json_object_append(struct json_node *object, struct json_items members,
                                     struct json_garbage *garbage) {
    object = json_node_unshare(object, garbage);
    struct json_object *o = json_object_of(object);
    for (const uint8_t *at = members.at; at < members.end; at = json_skip(json_skip(at)))
        insert_member(o, o->members->count, at, garbage);
    if (o->names == NULL && o->members->count > UNINDEXED_MAX) {
        o->names = json_node_create(NODE_NAMES, NULL, 0);
        for (size_t i = 0; i < o->members->count; i++)
            index_member(o, json_tree_seek(o->members, i).at, i, garbage);
    }
    return with_totals(object);
}

static void remove_member(struct json_object *o, size_t index, struct json_garbage *garbage) {
    if (o->names) {
        size_t position;
        uint64_t key = name_key(o, json_flat_string(json_tree_seek(o->members, index).at)) | index;
        const uint8_t *item = json_tree_search(o->names, key, &position);
        must(item && memcmp(item, &key, sizeof(key)) == 0);
        o->names = json_tree_remove(o->names, position, 1, garbage);
    }
    o->members = json_tree_remove(o->members, index, 1, garbage);
}

struct json_node *json_object_remove(struct json_node *object, size_t index, struct json_garbage *garbage) {
    object = json_node_unshare(object, garbage);
    struct json_object *o = json_object_of(object);
    size_t last = object->count - 1;
    struct buf moved = {0};
    if (index < last) {
        const uint8_t *name = json_tree_seek(o->members, last).at;
        json_put_copy(&moved, name);
        json_put_copy(&moved, json_skip(name));
        remove_member(o, last, garbage);
    }
    remove_member(o, index, garbage);
    if (index < last) insert_member(o, index, json_bytes(&moved), garbage);
    buf_deinit(&moved);
    return with_totals(object);
}

struct json_node *json_object_update(struct json_node *object, size_t index, json_update *update, void *arg,
                                     struct json_garbage *garbage) {
    object = json_node_unshare(object, garbage);
    struct json_object *o = json_object_of(object);
    o->members = json_tree_update(o->members, index, update, arg, garbage);
    return with_totals(object);
}
