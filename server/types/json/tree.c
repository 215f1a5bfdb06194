/* Every change descends once, unsharing the nodes on its way. On the way back, a parent halves a child that
 * has become too large, or joins it with a neighbour if both are small. Nodes have no spare capacity, so a
 * half-full one wastes nothing. Totals are adjusted by differences, which leaves the siblings untouched. */
#include "server/types/json/tree.h"
#include "common/base/panic.h"
#include "server/types/json/text.h"

#define LEAF_BYTES_MAX 4096 /* unless it has one item */

static const size_t items_max[] = {
    [NODE_INNER] = 32, [NODE_ELEMENTS] = 256, [NODE_MEMBERS] = 32, [NODE_NAMES] = 64};

/* --- items --- */

static size_t item_count(const struct json_node *n) {
    return n->kind == NODE_INNER ? json_branch_count(n) : n->count;
}

static const uint8_t *skip_items(const struct json_node *n, const uint8_t *at, size_t count) {
    if (n->kind == NODE_INNER) return at + count * sizeof(struct json_branch);
    if (n->kind == NODE_NAMES) return at + count * sizeof(uint64_t);
    for (; count; count--)
        at = json_skip(json_item_value(n, at));
    return at;
}

static size_t item_offset(const struct json_node *n, size_t index) {
    return index == item_count(n) ? n->size : (size_t)(skip_items(n, n->data, index) - n->data);
}

static uint64_t item_key(const struct json_node *leaf, const uint8_t *item) {
    uint64_t key = 0;
    if (leaf->kind == NODE_NAMES) memcpy(&key, item, sizeof(key));
    return key;
}

/* --- totals --- */

struct totals {
    size_t count, text_bytes, memory;
};

static void add(struct json_node *n, struct totals t) {
    n->count += (uint32_t)t.count;
    n->text_bytes += t.text_bytes;
    n->memory_below += t.memory;
}

static void subtract(struct json_node *n, struct totals t) {
    n->count -= (uint32_t)t.count;
    n->text_bytes -= t.text_bytes;
    n->memory_below -= t.memory;
}

static struct totals measure_branches(const struct json_branch *branches, size_t count) {
    struct totals t = {0};
    for (size_t i = 0; i < count; i++) {
        t.count += branches[i].count;
        t.text_bytes += branches[i].node->text_bytes;
        t.memory += json_node_memory(branches[i].node);
    }
    return t;
}

/* Of `count` items, from an offset on. */
static struct totals measure(const struct json_node *n, size_t offset, size_t count) {
    const uint8_t *at = n->data + offset;
    if (n->kind == NODE_INNER) return measure_branches((const void *)at, count);
    struct totals t = {.count = count};
    for (; count && n->kind != NODE_NAMES; count--, at = json_skip(at)) {
        if (n->kind == NODE_MEMBERS) t.text_bytes += json_flat_text_length(at) + 1;
        at = json_item_value(n, at);
        t.text_bytes += json_text_length(at) + 1;
        if (json_is_large(at)) t.memory += json_node_memory(json_node_of(at));
    }
    return t;
}

/* --- reading --- */

/* The branch that has an index, which becomes relative to it. The end belongs to the last branch. */
static size_t find_branch(const struct json_node *n, size_t *index) {
    const struct json_branch *branches = json_branches(n);
    size_t last = json_branch_count(n) - 1, before_last = n->count - branches[last].count, i = 0;
    if (*index >= before_last) {
        *index -= before_last;
        return last;
    }
    for (; *index >= branches[i].count; i++)
        *index -= branches[i].count;
    return i;
}

struct json_items json_tree_seek(const struct json_node *root, size_t index) {
    const struct json_node *n = root;
    while (n->kind == NODE_INNER)
        n = json_branches(n)[find_branch(n, &index)].node;
    return (struct json_items){n->data + item_offset(n, index), n->data + n->size, n->count - index};
}

const uint8_t *json_tree_search(const struct json_node *root, uint64_t key, size_t *index) {
    const struct json_node *n = root;
    size_t before = 0;
    while (n->kind == NODE_INNER) {
        const struct json_branch *b = json_branches(n), *last = b + json_branch_count(n) - 1;
        for (; b < last && b[1].first_key <= key; b++)
            before += b->count;
        n = b->node;
    }
    const uint8_t *at = n->data, *end = at + n->size;
    for (; at < end && item_key(n, at) < key; at = skip_items(n, at, 1))
        before++;
    *index = before;
    if (at < end) return at;
    return before < root->count ? json_tree_seek(root, before).at : NULL;
}

/* --- branches --- */

/* Takes a child out of its parent's totals, for a change. Its branch is then filled again, or removed. */
static struct json_node *take_child(struct json_node *parent, size_t i) {
    subtract(parent, measure_branches(json_branches(parent) + i, 1));
    return json_branches(parent)[i].node;
}

static void put_child(struct json_node *parent, size_t i, struct json_node *child) {
    must(child->count > 0);
    uint64_t key = child->kind == NODE_INNER ? json_branches(child)->first_key : item_key(child, child->data);
    json_branches(parent)[i] = (struct json_branch){child, key, child->count};
    add(parent, measure_branches(json_branches(parent) + i, 1));
}

static struct json_node *insert_branch(struct json_node *parent, size_t i, struct json_node *child) {
    struct json_branch empty = {0};
    parent = json_node_splice(parent, i * sizeof(empty), 0, &empty, sizeof(empty));
    put_child(parent, i, child);
    return parent;
}

static struct json_node *remove_branch(struct json_node *parent, size_t i) {
    return json_node_splice(parent, i * sizeof(struct json_branch), sizeof(struct json_branch), NULL, 0);
}

static struct json_node *create_parent(struct json_node *child) {
    return insert_branch(json_node_create(NODE_INNER, NULL, 0), 0, child);
}

static bool is_too_large(const struct json_node *n) {
    return item_count(n) > items_max[n->kind] || (n->size > LEAF_BYTES_MAX && item_count(n) > 1);
}

static struct json_node *create_filled(enum json_node_kind kind, struct json_items items) {
    struct json_node *n = json_node_create(kind, items.at, (size_t)(items.end - items.at));
    add(n, measure(n, 0, items.count));
    return n;
}

static struct json_node *split_if_large(struct json_node *parent, size_t i) {
    if (!is_too_large(json_branches(parent)[i].node)) return parent;
    struct json_node *left = take_child(parent, i);
    size_t moved = item_count(left) / 2, offset = item_offset(left, item_count(left) - moved);
    struct json_node *right =
        create_filled(left->kind, (struct json_items){left->data + offset, left->data + left->size, moved});
    subtract(left, (struct totals){right->count, right->text_bytes, right->memory_below});
    put_child(parent, i, json_node_splice(left, offset, right->size, NULL, 0));
    return split_if_large(split_if_large(insert_branch(parent, i + 1, right), i + 1), i);
}

/* Joins the children i - 1 and i, if the result is at most three quarters full. */
static struct json_node *join_if_small(struct json_node *parent, size_t i, struct json_garbage *garbage) {
    if (i == 0 || i >= json_branch_count(parent)) return parent;
    struct json_node *left = json_branches(parent)[i - 1].node, *right = json_branches(parent)[i].node;
    if (item_count(left) + item_count(right) > items_max[left->kind] / 4 * 3 ||
        (size_t)left->size + right->size > (size_t)LEAF_BYTES_MAX / 4 * 3)
        return parent;
    left = json_node_unshare(take_child(parent, i - 1), garbage);
    right = json_node_unshare(take_child(parent, i), garbage);
    add(left, (struct totals){right->count, right->text_bytes, right->memory_below});
    put_child(parent, i - 1, json_node_splice(left, left->size, 0, right->data, right->size));
    json_node_free_shell(right);
    return remove_branch(parent, i);
}

/* --- changing --- */

struct change {
    enum { INSERT, APPEND_LEAF, REMOVE, UPDATE } kind;
    struct json_items items; /* to insert or append */
    size_t count;            /* still to remove */
    json_update *update;
    void *arg;
    struct json_garbage *garbage;
};

static struct json_node *remove_items(struct json_node *leaf, size_t index, struct change *c) {
    size_t offset = item_offset(leaf, index),
           count = c->count < leaf->count - index ? c->count : leaf->count - index;
    struct totals removed = measure(leaf, offset, count);
    const uint8_t *at = leaf->data + offset;
    for (size_t i = 0; i < count; i++, at = skip_items(leaf, at, 1))
        if (removed.memory) json_release(json_item_value(leaf, at), c->garbage);
    subtract(leaf, removed);
    c->count -= count;
    return json_node_splice(leaf, offset, (size_t)(at - leaf->data) - offset, NULL, 0);
}

static struct json_node *update_item(struct json_node *leaf, size_t index, const struct change *c) {
    size_t offset = item_offset(leaf, index);
    const uint8_t *old = json_item_value(leaf, leaf->data + offset);
    struct buf value = {0};
    buf_append(&value, old, json_size(old));
    subtract(leaf, measure(leaf, offset, 1));
    c->update(c->arg, &value);
    leaf = json_node_splice(leaf, (size_t)(old - leaf->data), json_size(old), value.ptr, value.len);
    add(leaf, measure(leaf, offset, 1));
    buf_deinit(&value);
    return leaf;
}

static struct json_node *change_leaf(struct json_node *leaf, size_t index, struct change *c) {
    if (c->kind == REMOVE) return remove_items(leaf, index, c);
    if (c->kind == UPDATE) return update_item(leaf, index, c);
    size_t offset = item_offset(leaf, index);
    leaf = json_node_splice(leaf, offset, 0, c->items.at, (size_t)(c->items.end - c->items.at));
    add(leaf, measure(leaf, offset, c->items.count));
    return leaf;
}

/* A removal ends after one leaf or one whole subtree. */
static struct json_node *change_node(struct json_node *n, size_t index, struct change *c) {
    n = json_node_unshare(n, c->garbage);
    if (n->kind != NODE_INNER) return change_leaf(n, index, c);
    size_t i = find_branch(n, &index);
    enum json_node_kind kind = json_branches(n)[i].node->kind;
    if (c->kind == APPEND_LEAF && kind != NODE_INNER)
        return split_if_large(insert_branch(n, i + 1, create_filled(kind, c->items)), i + 1);
    struct json_node *child = take_child(n, i);
    if (c->kind == REMOVE && index == 0 && c->count >= child->count) {
        c->count -= child->count;
        json_node_release(child, c->garbage);
        return remove_branch(n, i);
    }
    put_child(n, i, change_node(child, index, c));
    if (c->kind != REMOVE) return split_if_large(n, i);
    return join_if_small(join_if_small(n, i + 1, c->garbage), i, c->garbage);
}

static struct json_node *change_tree(struct json_node *root, size_t index, struct change *c) {
    if (c->kind == APPEND_LEAF && root->kind != NODE_INNER && root->count) root = create_parent(root);
    root = change_node(root, index, c);
    while (is_too_large(root))
        root = split_if_large(create_parent(root), 0);
    while (root->kind == NODE_INNER && json_branch_count(root) == 1) {
        struct json_node *parent = json_node_unshare(root, c->garbage);
        root = json_branches(parent)->node;
        json_node_free_shell(parent);
    }
    return root;
}

/* The first of several elements, about as many as suit a leaf. */
static struct json_items first_elements(struct json_items all) {
    struct json_items run = {all.at, all.at, 0};
    for (; run.end < all.end && run.count < items_max[NODE_ELEMENTS] && run.end - run.at < LEAF_BYTES_MAX / 2;
         run.count++)
        run.end = json_skip(run.end);
    return run;
}

/* Many items at the end become leaves of their own, because each split would measure them again. */
struct json_node *json_tree_insert(struct json_node *root, size_t index, struct json_items items,
                                   struct json_garbage *garbage) {
    must(index <= root->count && items.count <= UINT32_MAX - root->count);
    while (items.count) {
        struct change c = {INSERT, items.count > 1 ? first_elements(items) : items, .garbage = garbage};
        bool many =
            c.items.count >= items_max[NODE_ELEMENTS] / 4 || c.items.end - items.at >= LEAF_BYTES_MAX / 4;
        if (many && index == root->count) c.kind = APPEND_LEAF;
        root = change_tree(root, index, &c);
        index += c.items.count;
        items = (struct json_items){c.items.end, items.end, items.count - c.items.count};
    }
    return root;
}

struct json_node *json_tree_remove(struct json_node *root, size_t index, size_t count,
                                   struct json_garbage *garbage) {
    must(index + count <= root->count);
    for (struct change c = {REMOVE, .count = count, .garbage = garbage}; c.count;)
        root = change_tree(root, index, &c);
    return root;
}

struct json_node *json_tree_update(struct json_node *root, size_t index, json_update *update, void *arg,
                                   struct json_garbage *garbage) {
    must(index < root->count);
    return change_tree(root, index,
                       &(struct change){UPDATE, .update = update, .arg = arg, .garbage = garbage});
}
