/* A short list of strings (patterns, rules, passwords), each with a tag for the caller's use. A zeroed list
 * is empty. */
#ifndef TORC_ACL_TEXTS_H
#define TORC_ACL_TEXTS_H

#include "common/base/slice.h"

struct text {
    char *bytes; /* owned, NUL-terminated */
    size_t len;
    unsigned tag;
};
struct texts {
    struct text *items; /* owned */
    size_t count, cap;
};

static inline struct slice text_slice(const struct text *t) {
    return (struct slice){t->bytes, t->len};
}

void texts_add(struct texts *t, struct slice bytes, unsigned tag); /* copies the bytes */
void texts_remove(struct texts *t, size_t at);                     /* the others keep their order */
void texts_clear(struct texts *t);
void texts_copy(struct texts *to, const struct texts *from); /* `to` is empty */
/* Returns the item with these bytes, whatever its tag, or NULL. Borrowed until the list changes. */
struct text *texts_find(const struct texts *t, struct slice bytes);

#endif
