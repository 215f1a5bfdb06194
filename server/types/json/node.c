/* Sharing, freeing and moving the nodes of node.h. Each is exactly as large as its data. */
#include "server/types/json/node.h"
#include "common/base/panic.h"
#include "common/base/slab.h"
#include "server/types/json/text.h"

static size_t node_bytes(const struct json_node *n) {
    return sizeof(*n) + n->size;
}

size_t json_node_memory(const struct json_node *n) {
    return slab_good_size(node_bytes(n)) + n->memory_below;
}

/* --- links: the places in a node that point to its children; they may be unaligned --- */

static struct json_node *follow(const void *link) {
    struct json_node *n;
    memcpy(&n, link, sizeof(void *));
    return n;
}

static void each_link(struct json_node *n, void (*visit)(void *arg, void *link), void *arg) {
    if (n->memory_below == 0) return;
    if (n->kind == NODE_OBJECT) {
        visit(arg, &json_object_of(n)->members);
        if (json_object_of(n)->names) visit(arg, &json_object_of(n)->names);
    } else if (n->kind == NODE_INNER) {
        for (size_t i = 0; i < json_branch_count(n); i++)
            visit(arg, &json_branches(n)[i].node);
    } else {
        for (const uint8_t *at = n->data; at < n->data + n->size; at = json_skip(at)) {
            at = json_item_value(n, at);
            if (json_is_large(at)) visit(arg, (uint8_t *)at + 1);
        }
    }
}

static void hold_link(void *unused, void *link) {
    __atomic_add_fetch(&follow(link)->holders, 1, __ATOMIC_RELAXED);
}

static void release_link(void *garbage, void *link) {
    json_node_release(follow(link), garbage);
}

/* --- nodes --- */

static bool is_shared(const struct json_node *n) {
    return __atomic_load_n(&n->holders, __ATOMIC_ACQUIRE) > 1;
}

struct json_node *json_node_create(enum json_node_kind kind, const void *data, size_t size) {
    must(size <= UINT32_MAX);
    struct json_node *n = slab_alloc(sizeof(*n) + size);
    *n = (struct json_node){.holders = 1, .kind = kind, .size = (uint32_t)size};
    if (size) memcpy(n->data, data, size);
    return n;
}

struct json_node *json_node_unshare(struct json_node *n, struct json_garbage *garbage) {
    if (!is_shared(n)) return n;
    struct json_node *copy = json_node_create(n->kind, n->data, n->size);
    copy->count = n->count;
    copy->text_bytes = n->text_bytes;
    copy->memory_below = n->memory_below;
    each_link(copy, hold_link, NULL);
    garbage->copied_bytes += node_bytes(n);
    json_node_release(n, garbage);
    return copy;
}

struct json_node *json_node_splice(struct json_node *n, size_t offset, size_t removed, const void *bytes,
                                   size_t added) {
    size_t size = n->size - removed + added, tail = n->size - offset - removed;
    must(!is_shared(n) && size <= UINT32_MAX);
    if (added > removed) n = slab_resize(n, node_bytes(n), sizeof(*n) + size);
    if (added != removed) memmove(n->data + offset + added, n->data + offset + removed, tail);
    if (added < removed) n = slab_resize(n, node_bytes(n), sizeof(*n) + size);
    if (added) memcpy(n->data + offset, bytes, added);
    n->size = (uint32_t)size;
    return n;
}

void json_node_free_shell(struct json_node *n) {
    slab_free(n, node_bytes(n));
}

void json_node_release(struct json_node *n, struct json_garbage *garbage) {
    if (__atomic_sub_fetch(&n->holders, 1, __ATOMIC_ACQ_REL) > 0) return;
    n->next = garbage->first;
    garbage->first = n;
    garbage->bytes += json_node_memory(n);
}

bool json_garbage_step(struct json_garbage *garbage, size_t *budget) {
    for (; garbage->first && *budget; --*budget) {
        struct json_node *n = garbage->first;
        garbage->first = n->next;
        garbage->bytes -= json_node_memory(n);
        each_link(n, release_link, garbage);
        json_node_free_shell(n);
    }
    return garbage->first == NULL;
}

void json_garbage_free(struct json_garbage *garbage) {
    json_garbage_step(garbage, &(size_t){SIZE_MAX});
}

/* --- values --- */

void json_put_large(struct buf *out, struct json_node *n) {
    json_put_tag(out, n->kind == NODE_STRING   ? TAG_LARGE_STRING
                      : n->kind == NODE_OBJECT ? TAG_LARGE_OBJECT
                                               : TAG_LARGE_ARRAY);
    buf_append(out, &n, sizeof(void *));
}

void json_enlarge_string(struct buf *b, size_t offset) {
    struct slice s = json_flat_string(json_bytes(b) + offset);
    struct json_node *n = json_node_create(NODE_STRING, s.ptr, s.len);
    n->text_bytes = json_flat_text_length(json_bytes(b) + offset) - 2;
    b->len = offset;
    json_put_large(b, n);
}

void json_hold(const uint8_t *value) {
    if (json_is_large(value)) hold_link(NULL, (uint8_t *)value + 1);
}

void json_put_copy(struct buf *out, const uint8_t *value) {
    buf_append(out, value, json_size(value));
    json_hold(value);
}

static void unshare_link(void *garbage, void *link) {
    struct json_node *n = json_node_unshare(follow(link), garbage);
    memcpy(link, &n, sizeof(void *));
    each_link(n, unshare_link, garbage);
}

void json_unshare_all(uint8_t *value, struct json_garbage *garbage) {
    if (json_is_large(value)) unshare_link(garbage, value + 1);
}

size_t json_text_length(const uint8_t *value) {
    if (!json_is_large(value)) return json_flat_text_length(value);
    const struct json_node *n = json_node_of(value);
    return n->text_bytes + (n->count ? 1 : 2);
}

/* --- compaction --- */

/* A node's position is the memory of all nodes that come before it, parents first. */
struct compaction {
    size_t position, cursor, budget;
};

static void compact_link(void *arg, void *link) {
    struct compaction *c = arg;
    if (c->budget == 0) return;
    struct json_node *n = follow(link);
    size_t end = c->position + json_node_memory(n);
    bool shared = is_shared(n);
    if (c->position >= c->cursor) {
        if (!shared) n = slab_move(n, node_bytes(n));
        memcpy(link, &n, sizeof(void *));
        c->cursor = shared ? end : end - n->memory_below;
        c->budget--;
    }
    c->position = end - n->memory_below;
    if (!shared && end > c->cursor) each_link(n, compact_link, c);
    c->position = end;
}

bool json_compact(uint8_t *value, size_t *cursor, size_t *budget) {
    if (!json_is_large(value)) return true;
    struct compaction c = {0, *cursor, *budget};
    compact_link(&c, value + 1);
    *cursor = c.cursor;
    *budget = c.budget;
    return c.budget > 0 || c.cursor >= json_node_memory(json_node_of(value));
}
