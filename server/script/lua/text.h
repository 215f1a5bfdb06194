/* A string under construction in a Lua state. Its bytes belong to Lua, so that an error leaks nothing. */
#ifndef TORC_SCRIPT_TEXT_H
#define TORC_SCRIPT_TEXT_H

#include <luajit-2.1/lua.h>
#include <stddef.h>
#include <string.h>

struct text {
    lua_State *L;
    int slot; /* the stack slot that keeps the bytes alive */
    char *ptr;
    size_t len, cap;
};

/* Pushes one stack slot, which must stay while the text is in use. */
void text_begin(struct text *t, lua_State *L);
/* As text_begin, but allocates nothing until the text outgrows the borrowed `buffer`. */
static inline void text_begin_in(struct text *t, lua_State *L, void *buffer, size_t size) {
    text_begin(t, L);
    t->ptr = buffer;
    t->cap = size;
}
/* Reserves `more` bytes; raises an error if memory runs out. */
void text_grow(struct text *t, size_t more);
static inline char *text_reserve(struct text *t, size_t more) {
    if (__builtin_expect(t->cap - t->len < more, 0)) text_grow(t, more);
    return t->ptr + t->len;
}
static inline void text_add(struct text *t, const void *bytes, size_t len) {
    if (len == 0) return;
    memcpy(text_reserve(t, len), bytes, len);
    t->len += len;
}
static inline void text_char(struct text *t, char c) {
    *text_reserve(t, 1) = c;
    t->len++;
}
/* Pushes the string. */
void text_push(struct text *t);

#endif
