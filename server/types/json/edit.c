/* A change below a value copies the child on its path into a buffer, changes it there, and puts it back. That
 * costs at most one flat value or one path of a tree for each level of the document. */
#include "server/types/json/edit.h"
#include "common/base/panic.h"
#include "server/types/json/object.h"
#include "server/types/json/text.h"

static bool is_large(const struct buf *value) {
    return json_is_large(json_bytes(value));
}

static bool is_object(const struct buf *value) {
    return json_kind_of(json_value_in(value)) == JSON_OBJECT;
}

static struct json_node *node_in(const struct buf *value) {
    return json_node_of(json_bytes(value));
}

static void set_node(struct buf *value, struct json_node *n) {
    value->len = 0;
    json_put_large(value, n);
}

void json_discard(struct json_context *c, struct buf *values) {
    for (size_t at = 0; at < values->len; at += json_size(json_bytes(values) + at))
        json_release(json_bytes(values) + at, &c->garbage);
    values->len = 0;
}

void json_replace(struct json_context *c, struct buf *value, struct json_value replacement) {
    json_discard(c, value);
    json_put_copy(value, replacement.at);
}

/* --- between the two forms --- */

struct json_node *json_enlarge(struct json_context *c, bool object, struct json_items items) {
    if (object) return json_object_append(json_object_create(c->secret), items, &c->garbage);
    return json_tree_insert(json_node_create(NODE_ELEMENTS, NULL, 0), 0, items, &c->garbage);
}

/* Replaces the bytes of a flat container from `at` to `end`, after which it has `count` items. */
static void splice_flat(struct json_context *c, struct buf *container, const uint8_t *at, const uint8_t *end,
                        struct slice bytes, size_t count, bool adds_large) {
    const uint8_t *start = json_bytes(container);
    size_t header = (size_t)(json_flat_items(start).at - start);
    bool object = is_object(container);
    json_splice(container, (size_t)(at - start), (size_t)(end - at), bytes.ptr, bytes.len);
    start = json_bytes(container);
    if (!adds_large && json_fits_flat(object, container->len - header, count))
        json_set_header(container, 0, header, *start, count);
    else
        set_node(container,
                 json_enlarge(c, object, (struct json_items){start + header, start + container->len, count}));
}

/* Only a container well below the limits becomes flat again, so that it does not change its form back and
 * forth. */
static void flatten_if_small(struct json_context *c, struct buf *container) {
    const struct json_node *leaf = json_tree_of(json_bytes(container));
    if (leaf->memory_below || leaf->size > JSON_FLAT_BYTES_MAX / 2) return;
    struct json_node *old = node_in(container);
    bool object = is_object(container);
    container->len = 0;
    buf_append(container, leaf->data, leaf->size);
    json_set_header(container, 0, 0, object ? TAG_OBJECT : TAG_ARRAY, leaf->count);
    json_node_release(old, &c->garbage);
}

/* --- descending --- */

static void update_child(struct json_context *c, struct buf *container, size_t index, json_update *update,
                         void *arg) {
    if (is_large(container)) {
        struct json_node *n = node_in(container);
        set_node(container, is_object(container) ? json_object_update(n, index, update, arg, &c->garbage)
                                                 : json_tree_update(n, index, update, arg, &c->garbage));
        flatten_if_small(c, container);
        return;
    }
    const uint8_t *old = json_child(json_value_in(container), index).at;
    struct buf child = {0};
    json_put_copy(&child, old);
    update(arg, &child);
    splice_flat(c, container, old, json_skip(old), buf_slice(&child), json_count(json_value_in(container)),
                is_large(&child));
    buf_deinit(&child);
}

struct descent {
    struct json_context *context;
    const uint32_t *indexes;
    size_t depth;
    json_update *update;
    void *arg;
};

static void descend(void *arg, struct buf *value) {
    struct descent *d = arg;
    if (d->depth-- == 0)
        d->update(d->arg, value);
    else
        update_child(d->context, value, *d->indexes++, descend, d);
}

void json_update_at(struct json_context *c, struct buf *value, const uint32_t *indexes, size_t depth,
                    json_update *update, void *arg) {
    descend(&(struct descent){c, indexes, depth, update, arg}, value);
}

/* --- changes --- */

static const uint8_t *flat_item(const struct buf *container, size_t index) {
    return json_iterate_from(json_value_in(container), index).at;
}

void json_insert(struct json_context *c, struct buf *array, size_t index, struct json_items elements) {
    bool adds_large = false;
    for (const uint8_t *at = elements.at; at < elements.end; at = json_skip(at)) {
        adds_large |= json_is_large(at);
        json_hold(at);
    }
    if (is_large(array)) {
        set_node(array, json_tree_insert(node_in(array), index, elements, &c->garbage));
        return;
    }
    const uint8_t *at = flat_item(array, index);
    struct slice bytes = {(const char *)elements.at, (size_t)(elements.end - elements.at)};
    splice_flat(c, array, at, at, bytes, json_count(json_value_in(array)) + elements.count, adds_large);
}

void json_add_member(struct json_context *c, struct buf *object, struct slice name, struct json_value value) {
    struct buf member = {0};
    json_put_string(&member, name);
    json_put_copy(&member, value.at);
    if (is_large(object)) {
        struct json_items one = {json_bytes(&member), json_bytes(&member) + member.len, 1};
        set_node(object, json_object_append(node_in(object), one, &c->garbage));
    } else {
        struct json_items old = json_flat_items(json_bytes(object));
        splice_flat(c, object, old.end, old.end, buf_slice(&member), old.count + 1, json_is_large(value.at));
    }
    buf_deinit(&member);
}

static void remove_flat(struct json_context *c, struct buf *container, size_t index, size_t count) {
    size_t left = json_count(json_value_in(container)) - count;
    const uint8_t *at = flat_item(container, index), *end = flat_item(container, index + count);
    struct buf moved = {0};
    if (is_object(container) && index < left) {
        size_t last = (size_t)(flat_item(container, left) - json_bytes(container));
        buf_append(&moved, container->ptr + last, container->len - last);
        container->len = last;
    }
    splice_flat(c, container, at, end, buf_slice(&moved), left, false);
    buf_deinit(&moved);
}

void json_remove(struct json_context *c, struct buf *container, size_t index, size_t count) {
    must(count == 1 || !is_object(container));
    if (!is_large(container)) {
        remove_flat(c, container, index, count);
        return;
    }
    struct json_node *n = node_in(container);
    set_node(container, is_object(container) ? json_object_remove(n, index, &c->garbage)
                                             : json_tree_remove(n, index, count, &c->garbage));
    flatten_if_small(c, container);
}

void json_extend_string(struct json_context *c, struct buf *string, struct slice suffix) {
    size_t text_bytes = json_escaped_length(suffix);
    if (is_large(string)) {
        struct json_node *n = json_node_unshare(node_in(string), &c->garbage);
        n->text_bytes += text_bytes;
        set_node(string, json_node_splice(n, n->size, 0, suffix.ptr, suffix.len));
        return;
    }
    bool escaped = *json_bytes(string) == TAG_ESCAPED_STRING || text_bytes > suffix.len;
    size_t header = string->len - json_flat_string(json_bytes(string)).len;
    buf_append_slice(string, suffix);
    json_set_header(string, 0, header, escaped ? TAG_ESCAPED_STRING : TAG_STRING, 0);
    if (string->len > JSON_FLAT_BYTES_MAX) json_enlarge_string(string, 0);
}

struct merge {
    struct json_context *context;
    struct json_value patch;
};

static void merge_member(void *arg, struct buf *value) {
    const struct merge *m = arg;
    json_merge(m->context, value, m->patch);
}

void json_merge(struct json_context *c, struct buf *value, struct json_value patch) {
    if (json_kind_of(patch) != JSON_OBJECT) {
        json_replace(c, value, patch);
        return;
    }
    if (value->len == 0 || !is_object(value)) {
        json_discard(c, value);
        json_put_empty(value, TAG_OBJECT);
    }
    struct buf added = {0};
    for (struct json_iterator it = json_iterate(patch); json_next(&it);) {
        struct json_value old;
        size_t index;
        bool exists = json_find(json_value_in(value), it.name, &old, &index);
        if (json_kind_of(it.value) == JSON_NULL) {
            if (exists) json_remove(c, value, index, 1);
        } else if (exists) {
            update_child(c, value, index, merge_member, &(struct merge){c, it.value});
        } else {
            json_merge(c, &added, it.value);
            json_add_member(c, value, it.name, json_value_in(&added));
            json_discard(c, &added);
        }
    }
    buf_deinit(&added);
}
