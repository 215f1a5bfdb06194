/* A treap: a search tree by key that is also a heap by a hash of the ids, which keeps it balanced. A list
 * through its nodes gives the next key without a search. See key_index.h. */
#include "server/script/lua/key_index.h"
#include "common/base/panic.h"
#include <string.h>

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

static inline uint32_t priority(uint32_t id) {
    return id * 0x9E3779B1u;
}

struct key_index *key_index_push(lua_State *L, uint32_t capacity) {
    struct key_index *index =
        lua_newuserdata(L, sizeof(*index) + ((size_t)capacity + 1) * sizeof(struct key_node));
    *index = (struct key_index){.capacity = capacity};
    index->nodes[0] = (struct key_node){0};
    return index;
}

uint32_t key_index_floor(const struct key_index *index, const struct table_key *key) {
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
    while (*link != id) {
        must(*link != 0);
        link = &nodes[*link].child[table_key_compare(&nodes[id].key, &nodes[*link].key) > 0];
    }
    /* Its two children are merged in its place. */
    uint32_t *parts = nodes[id].child;
    while (parts[0] && parts[1]) {
        bool side = priority(parts[1]) > priority(parts[0]);
        *link = parts[side];
        link = &nodes[parts[side]].child[!side];
        parts[side] = *link;
    }
    *link = parts[0] | parts[1];
}
