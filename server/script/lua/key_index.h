/* The keys of one Lua table in ascending order: numbers, strings by their bytes, false, true, and then other
 * values by their addresses. An index has a fixed capacity, and names each key by an id from 1 on. */
#ifndef TORC_SCRIPT_KEY_INDEX_H
#define TORC_SCRIPT_KEY_INDEX_H

#include <luajit-2.1/lua.h>
#include <stddef.h>
#include <stdint.h>

struct table_key {
    enum { TABLE_KEY_NUMBER, TABLE_KEY_STRING, TABLE_KEY_BOOLEAN, TABLE_KEY_OBJECT } kind;
    uint32_t len; /* of a string */
    union {
        double number;
        const char *text; /* borrowed from Lua */
        uintptr_t identity;
    };
};

struct key_node {
    struct table_key key;
    uint32_t child[2]; /* the subtrees with lower and with higher keys */
    uint32_t next;     /* the next higher key */
};

/* Where a traversal stands. */
struct key_cursor {
    uint32_t latest;      /* the id of the key that the traversal returned last, or 0 */
    uint32_t ids_visited; /* `ids_used` when the traversal began */
};

struct key_index {
    uint32_t root;               /* 0 until a key is searched */
    uint32_t ids_used, capacity; /* the id of a removed key is not used again */
    struct key_cursor cursor;    /* of `next` */
    bool is_stale;               /* a new key of the table did not fit */
    struct key_node nodes[];     /* by id; nodes[0].next is the lowest key */
};

struct table_key table_key_at(lua_State *L, int at);
int table_key_compare(const struct table_key *a, const struct table_key *b);

/* Pushes an index as a userdata. It has the first `count` items of the list on top of the stack as keys, with
 * their positions as ids. */
struct key_index *key_index_push(lua_State *L, uint32_t count, uint32_t capacity);
/* Returns the id of the highest key that is not above `key`, or 0. */
uint32_t key_index_floor(struct key_index *index, const struct table_key *key);
/* The index must lack the key, and have an unused id, which is returned. The caller keeps the key alive. */
uint32_t key_index_add(struct key_index *index, struct table_key key);
/* Removes the key that follows the one with the id `before`. */
void key_index_remove_next(struct key_index *index, uint32_t before);

#endif
