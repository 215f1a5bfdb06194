/* What is done with a value without knowing its type: freeing, measuring, copying, naming.
 * Each type provides one table of these; value.c picks it by the entry's type. */
#ifndef TORC_TYPES_VALUE_H
#define TORC_TYPES_VALUE_H

#include "server/value/entry.h"
#include <stdbool.h>

struct bucket;
struct value_cursor;

/* Giving back so many bytes takes as long as freeing one more allocation. What has elements of that size
 * looks at each of them to tell its effort, as long as that comes to less than VALUE_EFFORT_CLOSELY
 * otherwise. */
#define VALUE_EFFORT_BYTES   ((size_t)16 << 10)
#define VALUE_EFFORT_CLOSELY 64

struct value_ops {
    const char *name;                                    /* as TYPE answers */
    const char *(*encoding_name)(const struct entry *e); /* as OBJECT ENCODING answers */
    /* Roughly how many allocations it takes to free it; 1 for what is inline. */
    size_t (*effort)(const struct entry *e);
    /* Frees what the payload points to, up to `budget` allocations (decreased); true when nothing is left.
     * Called only for ENC_HEAP, ENC_TREE and ENC_COMPRESSED; needs nothing but the entry, so a helper thread
     * can do it. */
    bool (*release)(struct entry *e, size_t *budget);
    /* Moves what the payload points to out of slabs that are being evacuated (common/base/slab.h), until the
     * budget is spent; true when it is through. Called for the same encodings as `release`. */
    bool (*compact)(struct entry *e, struct value_cursor *cursor, size_t *budget);
    /* Memory beyond the entry itself; with samples > 0 estimated from that many elements, 0: exact. */
    size_t (*memory)(const struct entry *e, size_t samples);
    /* A copy of the entry under another key with this deadline. */
    struct entry *(*copy)(const struct entry *e, struct slice key, int64_t deadline_ms);
    /* Of an ENC_TREE value: the table by which a member (or field) is found, under the hash of its name.
     * NULL: the type has no such thing. */
    const struct table *(*members)(const struct entry *e);
    /* Of an ENC_TREE value: the tree in which the items of that table are ordered. NULL: they have no order.
     */
    const struct rank_tree *(*ranks)(const struct entry *e);
};

const struct value_ops *value_ops(enum value_type type);

static inline const char *value_type_name(const struct entry *e) {
    return value_ops(entry_type(e))->name;
}
static inline const char *value_encoding_name(const struct entry *e) {
    return value_ops(entry_type(e))->encoding_name(e);
}
size_t value_effort(const struct entry *e);
/* Frees entry and value at once. */
void value_free(struct entry *e);
/* Frees some of it; true when the entry itself is gone too. */
bool value_free_step(struct entry *e, size_t *budget);
/* See value_ops.compact. The value and its encoding stay the same; the entry itself is not moved. */
bool value_compact(struct entry *e, struct value_cursor *cursor, size_t *budget);
size_t value_memory(const struct entry *e, size_t samples);
struct entry *value_copy(const struct entry *e, struct slice key, int64_t deadline_ms);

#endif
