/* A sorted list, which is all that a loop needs. The first search adds a treap over its nodes: a search tree
 * by key that is also a heap by a hash of the ids, which keeps it balanced. See key_index.h. */
#include "server/script/lua/key_index.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include <string.h>
#include <sys/param.h>

struct table_key table_key_at(lua_State *L, int at) {
    switch (lua_type(L, at)) {
    case LUA_TSTRING: {
        size_t len;
        const char *text = lua_tolstring(L, at, &len);
        return (struct table_key){TABLE_KEY_STRING, (uint32_t)len, .text = text};
    }
    case LUA_TNUMBER: return (struct table_key){TABLE_KEY_NUMBER, .number = lua_tonumber(L, at)};
    case LUA_TBOOLEAN: return (struct table_key){TABLE_KEY_BOOLEAN, .identity = lua_toboolean(L, at) != 0};
    default: return (struct table_key){TABLE_KEY_OBJECT, .identity = (uintptr_t)lua_topointer(L, at)};
    }
}

int table_key_compare(const struct table_key *a, const struct table_key *b) {
    if (a->kind != b->kind) return a->kind < b->kind ? -1 : 1;
    if (a->kind == TABLE_KEY_STRING) {
        int by_bytes = memcmp(a->text, b->text, a->len < b->len ? a->len : b->len);
        return by_bytes ? by_bytes : (a->len > b->len) - (a->len < b->len);
    }
    if (a->kind == TABLE_KEY_NUMBER) return (a->number > b->number) - (a->number < b->number);
    return (a->identity > b->identity) - (a->identity < b->identity);
}

/* --- the list --- */

/* Most comparisons of a sort need only `rank`: of two keys, the one with the lower rank is lower. */
struct ranked {
    uint64_t rank, id;
};

/* The length of the prefix that all strings have in common. */
static uint32_t shared_length(const struct key_index *index) {
    const char *first = NULL;
    uint32_t len = UINT32_MAX;
    for (uint32_t id = 1; id <= index->ids_used && len; id++) {
        const struct table_key *key = &index->nodes[id].key;
        if (key->kind != TABLE_KEY_STRING) continue;
        if (first == NULL) first = key->text;
        uint32_t limit = MIN(len, key->len);
        for (len = 0; len < limit && key->text[len] == first[len];)
            len++;
    }
    return len;
}

static uint64_t rank_of(const struct table_key *key, uint32_t shared) {
    uint64_t bits = 0;
    if (key->kind == TABLE_KEY_STRING) {
        for (uint32_t i = 0; i < MIN(key->len - shared, 8); i++)
            bits |= (uint64_t)(unsigned char)key->text[shared + i] << (56 - 8 * i);
    } else if (key->kind == TABLE_KEY_NUMBER) {
        memcpy(&bits, &key->number, sizeof(bits));
        bits = bits >> 63 ? ~bits : bits | (uint64_t)1 << 63;
    }
    return (uint64_t)key->kind << 62 | bits >> 2;
}

/* Merges the sorted runs that meet at `middle`. No branch depends on the order, which is unpredictable. */
static void merge(const struct key_node *nodes, const struct ranked *left, const struct ranked *middle,
                  const struct ranked *end, struct ranked *out) {
    const struct ranked *right = middle;
    while (left < middle && right < end) {
        bool is_right = right->rank < left->rank;
        if (unlikely(right->rank == left->rank))
            is_right = table_key_compare(&nodes[right->id].key, &nodes[left->id].key) < 0;
        *out++ = left[(right - left) & -(ptrdiff_t)is_right];
        right += is_right;
        left += !is_right;
    }
    while (left < middle || right < end)
        *out++ = left < middle ? *left++ : *right++;
}

static void link_in_order(struct key_index *index) {
    size_t count = index->ids_used;
    struct ranked *room = mem_alloc((2 * count + 1) * sizeof(*room)), *runs = room;
    uint32_t shared = shared_length(index), *link = &index->nodes[0].next;
    for (size_t i = 0; i < count; i++)
        runs[i] = (struct ranked){rank_of(&index->nodes[i + 1].key, shared), i + 1};
    for (size_t width = 1; width < count; width *= 2) {
        struct ranked *merged = runs == room ? room + count : room;
        for (size_t i = 0; i < count; i += 2 * width)
            merge(index->nodes, runs + i, runs + MIN(i + width, count), runs + MIN(i + 2 * width, count),
                  merged + i);
        runs = merged;
    }
    for (size_t i = 0; i < count; i++) {
        *link = (uint32_t)runs[i].id;
        link = &index->nodes[runs[i].id].next;
    }
    mem_free(room);
}

struct key_index *key_index_push(lua_State *L, uint32_t count, uint32_t capacity) {
    must(count <= capacity);
    struct key_index *index =
        lua_newuserdata(L, sizeof(*index) + ((size_t)capacity + 1) * sizeof(struct key_node));
    *index = (struct key_index){.ids_used = count, .capacity = capacity};
    index->nodes[0] = (struct key_node){0};
    for (uint32_t id = 1; id <= count; id++) {
        lua_rawgeti(L, -2, (int)id);
        index->nodes[id] = (struct key_node){.key = table_key_at(L, -1)};
        lua_pop(L, 1);
    }
    link_in_order(index);
    return index;
}

/* --- the tree --- */

static inline uint32_t priority(uint32_t id) {
    return id * 0x9E3779B1u;
}

/* Each key of the list is the highest so far, so it joins the tree's right edge. */
static void ensure_tree(struct key_index *index) {
    struct key_node *nodes = index->nodes;
    for (uint32_t id = index->root ? 0 : nodes[0].next; id; id = nodes[id].next) {
        uint32_t *link = &index->root;
        while (priority(*link) > priority(id))
            link = &nodes[*link].child[1];
        nodes[id].child[0] = *link;
        *link = id;
    }
}

uint32_t key_index_floor(struct key_index *index, const struct table_key *key) {
    ensure_tree(index);
    uint32_t found = 0;
    for (uint32_t at = index->root; at;) {
        bool is_reached = table_key_compare(key, &index->nodes[at].key) >= 0;
        if (is_reached) found = at;
        at = index->nodes[at].child[is_reached];
    }
    return found;
}

uint32_t key_index_add(struct key_index *index, struct table_key key) {
    must(index->ids_used < index->capacity);
    ensure_tree(index);
    struct key_node *nodes = index->nodes;
    uint32_t id = ++index->ids_used, before = 0, *link = &index->root;
    while (priority(*link) > priority(id)) {
        bool is_higher = table_key_compare(&key, &nodes[*link].key) > 0;
        if (is_higher) before = *link;
        link = &nodes[*link].child[is_higher];
    }
    /* The new node takes this subtree's place, and splits it into its two children. */
    uint32_t *ends[2] = {&nodes[id].child[0], &nodes[id].child[1]};
    for (uint32_t at = *link; at;) {
        bool is_higher = table_key_compare(&key, &nodes[at].key) > 0;
        if (is_higher) before = at;
        *ends[!is_higher] = at;
        ends[!is_higher] = &nodes[at].child[is_higher];
        at = nodes[at].child[is_higher];
    }
    *ends[0] = *ends[1] = 0;
    *link = id;
    nodes[id].key = key;
    nodes[id].next = nodes[before].next;
    nodes[before].next = id;
    return id;
}

void key_index_remove_next(struct key_index *index, uint32_t before) {
    struct key_node *nodes = index->nodes;
    uint32_t id = nodes[before].next, *link = &index->root;
    nodes[before].next = nodes[id].next;
    if (index->root == 0) return;
    while (*link != id) {
        must(*link != 0);
        link = &nodes[*link].child[table_key_compare(&nodes[id].key, &nodes[*link].key) > 0];
    }
    /* The removed node's two children are merged in its place. */
    uint32_t *parts = nodes[id].child;
    while (parts[0] && parts[1]) {
        bool side = priority(parts[1]) > priority(parts[0]);
        *link = parts[side];
        link = &nodes[parts[side]].child[!side];
        parts[side] = *link;
    }
    *link = parts[0] | parts[1];
}
