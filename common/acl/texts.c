/* A growing array with linear search, which is enough for the few patterns and rules of a user. */
#include "common/acl/texts.h"
#include "common/base/mem.h"

void texts_add(struct texts *t, struct slice bytes, unsigned tag) {
    if (t->count == t->cap) {
        t->cap = t->cap ? 2 * t->cap : 4;
        t->items = mem_realloc(t->items, t->cap * sizeof(*t->items));
    }
    t->items[t->count++] = (struct text){mem_strndup(bytes.ptr, bytes.len), bytes.len, tag};
}

void texts_remove(struct texts *t, size_t at) {
    mem_free(t->items[at].bytes);
    t->count--;
    memmove(t->items + at, t->items + at + 1, (t->count - at) * sizeof(*t->items));
}

void texts_clear(struct texts *t) {
    for (size_t i = 0; i < t->count; i++)
        mem_free(t->items[i].bytes);
    mem_free(t->items);
    *t = (struct texts){0};
}

void texts_copy(struct texts *to, const struct texts *from) {
    for (size_t i = 0; i < from->count; i++)
        texts_add(to, text_slice(&from->items[i]), from->items[i].tag);
}

struct text *texts_find(const struct texts *t, struct slice bytes) {
    for (size_t i = 0; i < t->count; i++)
        if (slice_eq(text_slice(&t->items[i]), bytes)) return &t->items[i];
    return NULL;
}
