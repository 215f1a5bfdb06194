/* Strings: an integer in eight bytes, up to 4 KiB inline, on the heap with room to grow, or compressed.
 * No function here hands out compressed bytes. */
#ifndef TORC_TYPES_STRING_H
#define TORC_TYPES_STRING_H

#include "server/value/compressed.h"
#include "server/value/value.h"
#include "server/value/value_undo.h"

extern const struct value_ops string_ops;
void string_undo_begin(const struct entry *e); /* see struct undo_ops */
bool string_undo_can(const struct entry *e);

#define ENTRY_GREW ENTRY_TYPE_FLAG(0) /* changed in place: OBJECT ENCODING says raw, as Redis does */

struct string_piece {
    struct slice bytes;
    size_t offset;
    bool last;
};

/* What ENC_HEAP points to. It may be held by others than its entry, such as replies that were not sent yet:
 * then its bytes stay as they are, and who changes the value gets a copy. */
struct string_walk;
struct heap_string {
    size_t len, cap;
    struct string_walk *walk; /* the walk under way (string_walk.h), or NULL; borrowed */
    uint32_t holders;
    uint32_t loans; /* the holders that are replies; its top bit says that no other is left */
    char bytes[];
};
#define STRING_INT_CHARS  24
#define STRING_VIEW_CHARS COMPRESSIBLE_BYTES_MAX

static inline struct heap_string *string_heap(const struct entry *e) {
    return entry_pointer(e);
}
static inline int64_t string_stored_int(const struct entry *e) { /* of ENC_INT */
    int64_t value;
    memcpy(&value, entry_payload(e), sizeof(value));
    return value;
}

/* The bytes of a string value; `scratch` (STRING_VIEW_CHARS) holds the digits of an integer, or a
 * decompressed value. Borrowed. The compiler refuses an array that is too small. */
struct slice string_view(const struct entry *e, char scratch[static STRING_VIEW_CHARS]);
/* The same for a string that is known not to be compressed. */
struct slice string_view_plain(const struct entry *e, char digits[static STRING_INT_CHARS]);
/* Writes all string_len bytes of the value to `out`. */
void string_read(const struct entry *e, char *out);
size_t string_len(const struct entry *e);
/* True if the value is an integer as INCR understands it. */
bool string_int64(const struct entry *e, int64_t *out);

/* A new string entry; the bytes of key and value are copied. What is a canonical integer is stored as one. */
struct entry *string_create(struct slice key, struct slice value, int64_t deadline_ms);
struct entry *string_create_int(struct slice key, int64_t value, int64_t deadline_ms);
/* As above, but bytes that look like an integer stay bytes. */
struct entry *string_create_bytes(struct slice key, struct slice value, int64_t deadline_ms);
/* A new raw string of `len` zero bytes; *bytes is their place for writing. */
struct entry *string_create_raw(struct slice key, size_t len, int64_t deadline_ms, char **bytes);
/* The same for a caller that writes all bytes. Zeroed memory is new pages, which cost a fault each. */
struct entry *string_create_unfilled(struct slice key, size_t len, int64_t deadline_ms, char **bytes);

/* Memory for `len` bytes that come in pieces and may become a string's where they are; NULL: there is none to
 * be had. The caller holds it. */
struct heap_string *string_heap_try(size_t len);
/* Any thread may release; the last holder frees. */
void string_heap_hold(struct heap_string *heap);
void string_heap_release(struct heap_string *heap);
/* The same two for a reply. */
void string_heap_lend(void *heap);
void string_heap_end_loan(void *heap);
/* The memory of the strings in this process that only replies still hold. */
size_t string_orphan_bytes(void);
size_t string_heap_memory(const struct heap_string *heap);
/* A new string entry that holds `heap`, too. */
struct entry *string_create_heap(struct slice key, struct heap_string *heap, int64_t deadline_ms);

/* These take a string entry and return it, perhaps moved. They keep its deadline. The value's bytes are
 * copied and must not be the entry's own. */
struct entry *string_assign(struct entry *e, struct slice value); /* as if newly set */
struct entry *string_assign_int(struct entry *e, int64_t value);
struct entry *string_assign_bytes(struct entry *e, struct slice value);      /* not stored as an integer */
struct entry *string_assign_heap(struct entry *e, struct heap_string *heap); /* holds it, too */
/* Makes the value a raw one of `len` bytes in the memory that it has, and returns that for the caller to
 * fill. NULL: the memory has another size or other users, and nothing was changed. */
char *string_overwrite(struct entry *e, size_t len);
/* Makes the value exactly `len` bytes long (raw, zero-filled beyond the old end) and *bytes its place for
 * writing, once string_before_write was told where. */
struct entry *string_resize(struct entry *e, size_t len, char **bytes);

/* Before bytes from `from` to below `to` of a string that lies on the heap are written in place. */
void string_walk_before_write(struct string_walk *w, size_t from, size_t to);
undo_restore string_restore_range;
static inline void string_before_write(const struct entry *e, size_t from, size_t to) {
    if (entry_encoding(e) != ENC_HEAP) return;
    const struct heap_string *heap = string_heap(e);
    if (__builtin_expect(heap->walk != NULL, 0)) string_walk_before_write(heap->walk, from, to);
    UNDO_SAVE(heap, string_restore_range, .number = (int64_t)from, .bytes = {heap->bytes + from, to - from});
}

/* Whether the entry is a string that is compressed, or could be. What is changed in place (bitmaps, counters
 * in bit fields, logs) is read in parts, and is left alone. */
bool string_may_compress(const struct entry *e);
/* These take the entry and return it, perhaps moved, with the same value in another form. `block` (copied) is
 * that value compressed with `dictionary`. */
struct dictionary;
struct entry *string_compress(struct entry *e, struct dictionary *dictionary, struct slice block);
struct entry *string_decompress(struct entry *e);

/* Whether memory for a string of that length can be had; asked before a client's offset makes one. */
bool string_has_room(size_t len);

#endif
