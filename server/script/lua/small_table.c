/* See small_table.h. The structures are those of LuaJIT 2.1 with 64-bit references. */
#include "server/script/lua/small_table.h"
#include "server/script/lua/traversal.h"

#define SLOTS_MAX 64 /* beyond it, an insertion sort is slower than the index of traversal.c */

/* A value is a double, or a type in its upper 17 bits and an address in the others. */
#define ADDRESS_BITS 47
#define NIL          UINT64_MAX
#define STRING_TYPE  0x1FFFB

struct jit_string {
    char header[20];
    uint32_t len;
    unsigned char text[];
};

struct jit_slot {
    uint64_t value, key, next; /* the key of a nil value may have been freed */
};

struct jit_table {
    char header[32];
    void *metatable;
    struct jit_slot *slots;
    uint32_t array_size, hash_mask;
};

struct jit_stack {
    char header[32];
    uint64_t *base, *top; /* base[-2] is the running function */
};

struct jit_iterator {
    char header[11];
    uint8_t upvalue_count;
    char links[36];
    double position; /* in `keys`, of the key that was last returned */
    uint64_t table;
    uint64_t keys[]; /* nil, the lowest key, and the others, which the second step sorts */
};
#define UPVALUES_BEFORE_KEYS 2

static void *address_of(uint64_t value) {
    return (void *)(uintptr_t)(value & (((uint64_t)1 << ADDRESS_BITS) - 1));
}

static bool is_string(uint64_t value) {
    return value >> ADDRESS_BITS == STRING_TYPE;
}

static inline bool is_before(uint64_t first, uint64_t second) {
    const struct jit_string *a = address_of(first), *b = address_of(second);
    uint32_t at = 0, len = a->len < b->len ? a->len : b->len;
    while (at + 4 <= len && memcmp(a->text + at, b->text + at, 4) == 0)
        at += 4;
    while (at < len && a->text[at] == b->text[at])
        at++;
    return at < len ? a->text[at] < b->text[at] : a->len < b->len;
}

/* Returns the number of keys, or 0 if the table is not small. A table with a metatable may be a read-only
 * view, or have an index that must learn of each new traversal. */
static int collect_keys(lua_State *L, uint64_t keys[SLOTS_MAX]) {
    if (!vm_of(L)->has_small_tables) return 0;
    const struct jit_table *table = address_of(((struct jit_stack *)L)->base[0]);
    if (table->metatable || table->array_size != 0 || table->hash_mask >= SLOTS_MAX) return 0;
    int count = 0;
    for (const struct jit_slot *slot = table->slots; slot <= table->slots + table->hash_mask; slot++) {
        if (slot->value == NIL) continue;
        if (!is_string(slot->key)) return 0;
        keys[count++] = slot->key;
    }
    return count;
}

/* Pushes the key and its value. A C function starts with room for both. */
static uint64_t push_entry(lua_State *L, uint64_t key) {
    struct jit_stack *stack = (struct jit_stack *)L;
    *stack->top++ = key;
    *stack->top++ = key;
    lua_rawget(L, 1);
    return stack->top[-1];
}

static void move_lowest_to_front(uint64_t *keys, int count) {
    uint64_t *lowest = keys, first = keys[0];
    for (int i = 1; i < count; i++)
        if (is_before(keys[i], *lowest)) lowest = &keys[i];
    keys[0] = *lowest;
    *lowest = first;
}

static void sort(uint64_t *keys, int count) {
    for (int i = 1; i < count; i++) {
        uint64_t key = keys[i];
        int at = i;
        for (; at > 0 && is_before(key, keys[at - 1]); at--)
            keys[at] = keys[at - 1];
        keys[at] = key;
    }
}

bool small_table_push_first(lua_State *L) {
    uint64_t keys[SLOTS_MAX];
    int count = collect_keys(L, keys);
    if (count == 0) return false;
    move_lowest_to_front(keys, count);
    push_entry(L, keys[0]);
    return true;
}

/* Many loops end after one step, because they only ask whether the table is empty. */
static int step(lua_State *L) {
    struct jit_stack *stack = (struct jit_stack *)L;
    struct jit_iterator *iterator = address_of(stack->base[-2]);
    int at = (int)iterator->position;
    if (stack->top != stack->base + 2 || stack->base[0] != iterator->table ||
        stack->base[1] != iterator->keys[at])
        return traversal_lua_next(L);
    while (++at < iterator->upvalue_count - UPVALUES_BEFORE_KEYS) {
        if (at == 2) sort(&iterator->keys[at], iterator->upvalue_count - UPVALUES_BEFORE_KEYS - at);
        if (push_entry(L, iterator->keys[at]) != NIL) {
            iterator->position = at;
            return 2;
        }
        stack->top -= 2;
    }
    lua_pushnil(L);
    return 1;
}

bool small_table_push_iterator(lua_State *L) {
    uint64_t keys[SLOTS_MAX];
    int count = collect_keys(L, keys);
    if (count == 0) return false;
    /* No collection runs until the keys are on the stack, and the table keeps them alive until then. */
    int upvalue_count = UPVALUES_BEFORE_KEYS + 1 + count;
    lua_settop(L, lua_gettop(L) + upvalue_count);
    struct jit_stack *stack = (struct jit_stack *)L;
    uint64_t *upvalues = stack->top - upvalue_count;
    upvalues[0] = 0; /* the double 0 */
    upvalues[1] = stack->base[0];
    move_lowest_to_front(keys, count);
    memcpy(stack->top - count, keys, (size_t)count * sizeof(*keys));
    lua_pushcclosure(L, step, upvalue_count);
    return true;
}

/* --- the layout --- */

/* Follows a pointer only after another sample has confirmed the pointer's offset. */
static int probe(lua_State *L) {
    const struct jit_stack *stack = (struct jit_stack *)L;
    lua_createtable(L, 0, 2);
    lua_pushliteral(L, "key");
    if (stack->top != stack->base + 2 || address_of(stack->base[0]) != lua_topointer(L, 1)) return 0;
    uint64_t key = stack->base[1];
    const struct jit_string *string = address_of(key);
    if (!is_string(key) || (const char *)string->text != lua_tostring(L, 2) || string->len != 3) return 0;

    lua_pushvalue(L, 1);
    lua_rawset(L, 1);
    lua_pushvalue(L, 1);
    lua_setmetatable(L, 1);
    const struct jit_table *table = address_of(stack->base[0]);
    if (table->metatable != table || table->array_size != 0 || table->hash_mask != 1) return 0;
    bool is_second = table->slots[0].value == NIL;
    const struct jit_slot *used = &table->slots[is_second], *unused = &table->slots[!is_second];
    if (used->key != key || used->value != stack->base[0] || unused->value != NIL) return 0;

    lua_pushnumber(L, 0.5);
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    lua_pushcclosure(L, step, 3);
    const struct jit_iterator *iterator = lua_topointer(L, -1);
    if (iterator->upvalue_count != 3 || iterator->position != 0.5 || iterator->table != stack->base[0])
        return 0;
    lua_Debug call;
    if (!lua_getstack(L, 0, &call) || !lua_getinfo(L, "f", &call)) return 0;
    vm_of(L)->has_small_tables = stack->base[-2] == stack->top[-1];
    return 0;
}

void small_table_check_layout(lua_State *L) {
    if (vm_of(L)->hash_mask_offset != offsetof(struct jit_table, hash_mask)) return;
    lua_pushcfunction(L, probe);
    lua_call(L, 0, 0);
}
