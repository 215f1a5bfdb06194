/* Members keep the order in which they were added, and have ascending serial numbers. A second tree leads
 * from the hash of a name to the serial number. Unlike a hash table with pointers, it can be shared and
 * copied by path. */
#include "server/types/json/object.h"
#include "common/base/hash.h"
#include "common/base/panic.h"

#define UNINDEXED_MAX 32 /* members that are found by a scan */

static uint64_t name_key(const struct json_object *o, struct slice name) {
    return hash_slice(o->secret, name) << 32;
}

static uint64_t member_key(const struct json_object *o, const uint8_t *member) {
    uint32_t serial;
    memcpy(&serial, member, sizeof(serial));
    return name_key(o, json_flat_string(member + JSON_SERIAL_BYTES)) | serial;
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
        const uint8_t *value = json_items_find(items, JSON_SERIAL_BYTES, name, index);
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
        const uint8_t *found = json_tree_search(o->members, (uint32_t)key, index) + JSON_SERIAL_BYTES;
        if (slice_eq(json_flat_string(found), name)) return json_skip(found);
    }
}

static void index_member(struct json_object *o, const uint8_t *member, struct json_garbage *garbage) {
    uint64_t key = member_key(o, member);
    size_t index;
    json_tree_search(o->names, key, &index);
    o->names = json_tree_insert(o->names, index,
                                (struct json_items){(uint8_t *)&key, (uint8_t *)(&key + 1), 1}, garbage);
}

/* Rebuilds an object that has used up its serial numbers. */
static struct json_node *renumber(struct json_node *object, struct json_garbage *garbage) {
    const struct json_object *o = json_object_of(object);
    struct json_node *fresh = json_object_create(o->secret);
    for (size_t i = 0; i < object->count; i++) {
        const uint8_t *name = json_tree_seek(o->members, i).at + JSON_SERIAL_BYTES, *value = json_skip(name);
        json_hold(value);
        fresh = json_object_append(fresh, (struct json_items){name, json_skip(value), 1}, garbage);
    }
    json_node_release(object, garbage);
    return fresh;
}

struct json_node *json_object_append(struct json_node *object, struct json_items members,
                                     struct json_garbage *garbage) {
    if (members.count > UINT32_MAX - json_object_of(object)->next_serial) object = renumber(object, garbage);
    object = json_node_unshare(object, garbage);
    struct json_object *o = json_object_of(object);
    struct buf item = {0};
    for (const uint8_t *at = members.at, *end; at < members.end; at = end, o->next_serial++) {
        end = json_skip(json_skip(at));
        buf_clear(&item);
        buf_append(&item, &o->next_serial, JSON_SERIAL_BYTES);
        buf_append(&item, at, (size_t)(end - at));
        struct json_items one = {json_bytes(&item), json_bytes(&item) + item.len, 1};
        o->members = json_tree_insert(o->members, o->members->count, one, garbage);
        if (o->names) index_member(o, one.at, garbage);
    }
    buf_deinit(&item);
    if (o->names == NULL && o->members->count > UNINDEXED_MAX) {
        o->names = json_node_create(NODE_NAMES, NULL, 0);
        for (size_t i = 0; i < o->members->count; i++)
            index_member(o, json_tree_seek(o->members, i).at, garbage);
    }
    return with_totals(object);
}

struct json_node *json_object_remove(struct json_node *object, size_t index, struct json_garbage *garbage) {
    object = json_node_unshare(object, garbage);
    struct json_object *o = json_object_of(object);
    if (o->names) {
        size_t position;
        uint64_t key = member_key(o, json_tree_seek(o->members, index).at);
        const uint8_t *item = json_tree_search(o->names, key, &position);
        must(item && memcmp(item, &key, sizeof(key)) == 0);
        o->names = json_tree_remove(o->names, position, 1, garbage);
    }
    o->members = json_tree_remove(o->members, index, 1, garbage);
    return with_totals(object);
}

struct json_node *json_object_update(struct json_node *object, size_t index, json_update *update, void *arg,
                                     struct json_garbage *garbage) {
    object = json_node_unshare(object, garbage);
    struct json_object *o = json_object_of(object);
    o->members = json_tree_update(o->members, index, update, arg, garbage);
    return with_totals(object);
}
