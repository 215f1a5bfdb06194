/* The source texts of function libraries, which are part of the data set. server/script compiles them, and
 * updates this list when a command changes a library. */
#ifndef TORC_PERSIST_LIBRARIES_H
#define TORC_PERSIST_LIBRARIES_H

#include "common/base/buf.h"
#include "common/base/map.h"

struct libraries {
    struct slice *list; /* owned, and so are the texts */
    size_t count;
    struct map positions; /* by name: the index in `list`, plus one */
    uint32_t digest;      /* of all texts, in any order */
    uint64_t generation;  /* incremented by every change */
};

/* Adds a copy of the text. Returns true if it replaced a library of the same name. */
bool libraries_add(struct libraries *l, struct slice text);
/* Removes the library that has the same name as this text. Returns false if there is none. */
bool libraries_remove(struct libraries *l, struct slice text);
/* The text of the library that has the same name as this text (borrowed); its ptr is NULL if there is none.
 */
struct slice libraries_find(const struct libraries *l, struct slice text);
void libraries_clear(struct libraries *l);
/* Appends an RDB file that holds only the libraries. */
void libraries_put_rdb(const struct libraries *l, struct buf *out);

#endif
