/* Items are written where they will stay if their container remains flat. Once it outgrows that form or gets
 * a large item, they move into a tree. So the buffer stays short, and owns no node before the value is
 * complete. */
#include "server/types/json/builder.h"
#include "server/types/json/object.h"

void json_builder_init(struct json_builder *b, struct json_context *context, struct buf *out) {
    b->context = context;
    b->out = out;
    b->depth = b->depth_max = 0;
    b->complete = false;
    b->frames[0] = (struct json_frame){.first = out->len, .item = out->len};
}

void json_builder_abort(struct json_builder *b) {
    for (; b->depth; b->depth--)
        if (json_builder_top(b)->large) json_node_release(json_builder_top(b)->large, &b->context->garbage);
    if (b->complete && b->context)
        json_release(json_bytes(b->out) + b->frames[0].first, &b->context->garbage);
    b->out->len = b->frames[0].first;
    b->complete = false;
}

bool json_builder_open(struct json_builder *b, bool object) {
    if (b->depth == JSON_DEPTH_MAX) return false;
    json_put_empty(b->out, object ? TAG_OBJECT : TAG_ARRAY);
    b->frames[++b->depth] = (struct json_frame){.first = b->out->len, .item = b->out->len, .object = object};
    if (b->depth > b->depth_max) b->depth_max = b->depth;
    return true;
}

static struct json_items complete_items(const struct json_builder *b, const struct json_frame *f) {
    return (struct json_items){json_bytes(b->out) + f->first, json_bytes(b->out) + f->item, f->count};
}

static void move_to_tree(struct json_builder *b, struct json_frame *f) {
    struct json_items items = complete_items(b, f);
    if (f->large == NULL)
        f->large = json_enlarge(b->context, f->object, items);
    else if (f->object)
        f->large = json_object_append(f->large, items, &b->context->garbage);
    else
        f->large = json_tree_insert(f->large, f->large->count, items, &b->context->garbage);
    b->out->len = f->item = f->first;
    f->count = 0;
}

static void swap_values(void *other, struct buf *value) {
    struct buf old = *value;
    *value = *(struct buf *)other;
    *(struct buf *)other = old;
}

/* If an earlier member has the name of the last one, moves the value there and returns true. */
static bool replace_duplicate(struct json_builder *b, struct json_frame *f) {
    const uint8_t *start = json_bytes(b->out), *name = start + f->item;
    size_t index;
    if (f->count > JSON_FLAT_MEMBERS_MAX) return false; /* without a context; the scans would take too long */
    json_frame_note_name(f, name);
    const uint8_t *old = f->large ? json_object_find(f->large, json_flat_string(name), &index)
                                  : json_items_find(complete_items(b, f), json_flat_string(name), &index);
    if (old == NULL) return false;
    struct buf value = {0};
    buf_append(&value, json_skip(name), json_size(json_skip(name)));
    b->out->len = f->item;
    if (f->large) {
        f->large = json_object_update(f->large, index, swap_values, &value, &b->context->garbage);
        json_discard(b->context, &value);
    } else {
        json_splice(b->out, (size_t)(old - start), json_size(old), value.ptr, value.len);
    }
    buf_deinit(&value);
    return true;
}

void json_builder_add_any(struct json_builder *b) {
    struct json_frame *f = json_builder_top(b);
    size_t value = f->item + (f->object ? json_size(json_bytes(b->out) + f->item) : 0);
    if (b->context && b->out->len - value > JSON_FLAT_BYTES_MAX) json_enlarge_string(b->out, value);
    b->complete = b->depth == 0;
    if (b->complete) return;
    bool needs_tree = json_is_large(json_bytes(b->out) + value) || (f->object && f->large);
    if (!f->object || !replace_duplicate(b, f)) f->count++;
    f->item = b->out->len;
    if (b->context && (needs_tree || !json_fits_flat(f->object, f->item - f->first, f->count)))
        move_to_tree(b, f);
}

void json_builder_close(struct json_builder *b) {
    struct json_frame *f = &b->frames[b->depth--];
    size_t start = f->first - JSON_EMPTY_BYTES;
    if (f->large == NULL) {
        json_set_header(b->out, start, JSON_EMPTY_BYTES, f->object ? TAG_OBJECT : TAG_ARRAY, f->count);
        json_builder_add(b);
        return;
    }
    move_to_tree(b, f);
    b->out->len = start;
    json_put_large(b->out, f->large);
    json_builder_add_any(b);
}
