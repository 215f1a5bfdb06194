/* Builds a value in the order of its text, for the parser and for the readers of stored forms.
 *
 *      a scalar:       append it to `out` (encoding.h), then json_builder_add
 *      a container:    json_builder_open, its items, json_builder_close
 *      a member:       append the name to `out`, then build the value
 *
 * Of members with the same name, the first gives the position and the last the value. */
#ifndef TORC_JSON_BUILDER_H
#define TORC_JSON_BUILDER_H

#include "server/types/json/edit.h"

#define JSON_EMPTY_BYTES 3 /* of an empty container */

/* An open container. */
struct json_frame {
    size_t first, item;      /* offsets in `out`: of its first item, and of the one being built */
    size_t count;            /* complete items in `out` */
    struct json_node *large; /* owned: the items before those; NULL while it is flat */
    uint64_t names[4];       /* a Bloom filter of the names in `out` */
    bool object;
    uint64_t tally; /* for the caller, to count items */
};

struct json_builder {
    struct json_context *context; /* NULL: the value is flat whatever its size, and must not be changed */
    struct buf *out;
    size_t depth, depth_max;                      /* of open containers: now, and so far */
    bool complete;                                /* `out` owns the value now */
    struct json_frame frames[JSON_DEPTH_MAX + 1]; /* the first stands for the top level */
};

/* The value will be appended to `out`. Both arguments are borrowed. */
void json_builder_init(struct json_builder *b, struct json_context *context, struct buf *out);
/* Removes what was built, complete or not. */
void json_builder_abort(struct json_builder *b);

static inline struct json_frame *json_builder_top(struct json_builder *b) {
    return &b->frames[b->depth];
}
static inline bool json_builder_wants_name(struct json_builder *b) {
    return json_builder_top(b)->object && json_builder_top(b)->item == b->out->len;
}
/* False: it would be nested too deeply. */
bool json_builder_open(struct json_builder *b, bool object);
void json_builder_close(struct json_builder *b);

void json_builder_add_any(struct json_builder *b);
/* Sets the bit of a name in the frame's filter. False: it was set already. */
static inline bool json_frame_note_name(struct json_frame *f, const uint8_t *name) {
    struct slice s = json_flat_string(name);
    const uint8_t *last = (const uint8_t *)s.ptr + s.len - 1; /* of an empty name, its tag */
    size_t bit = (s.len * 37 + *last + (s.len ? last[-1] * 11U + (uint8_t)s.ptr[0] * 59U : 0)) % 256;
    uint64_t before = f->names[bit / 64];
    f->names[bit / 64] |= (uint64_t)1 << bit % 64;
    return f->names[bit / 64] != before;
}
static inline void json_builder_add(struct json_builder *b) {
    struct json_frame *f = json_builder_top(b);
    if (unlikely(b->depth == 0 || !json_fits_flat(f->object, b->out->len - f->first, f->count + 1) ||
                 (f->object && (f->large || !json_frame_note_name(f, json_bytes(b->out) + f->item))))) {
        json_builder_add_any(b);
        return;
    }
    f->count++;
    f->item = b->out->len;
}

#endif
