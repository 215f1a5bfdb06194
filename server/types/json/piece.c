/* One traversal finds what lies in a piece: flat values, the starts and ends of large ones, and parts of
 * large strings. Two writers turn that into text or into commands. */
#include "server/types/json/piece.h"
#include "server/types/json/node.h"
#include "server/types/json/text.h"
#include "server/value/value_commands.h"

/* Where a value is in the document. */
struct place {
    const struct place *parent; /* NULL: it is the root */
    const uint8_t *name;        /* NULL: it is no member */
    size_t index;
};

struct traversal {
    size_t from, to;
    void (*begin)(struct traversal *t, const struct place *place,
                  const uint8_t *value); /* or all of a flat one */
    void (*characters)(struct traversal *t, const struct place *place, struct slice part);
    void (*end)(struct traversal *t, const uint8_t *large);
    struct buf *text;
    struct command_writer *commands;
    struct buf path;
};

static const char *empty_text(const uint8_t *large) {
    return *large == TAG_LARGE_STRING ? "\"\"" : *large == TAG_LARGE_ARRAY ? "[]" : "{}";
}

/* --- traversing --- */

static void visit_value(struct traversal *t, const struct place *place, const uint8_t *value,
                        size_t position);

/* `place` is that of the tree's first item, and is advanced. */
static void visit_tree(struct traversal *t, struct place *place, const struct json_node *n, size_t position) {
    if (position + json_node_memory(n) <= t->from) {
        place->index += n->count;
    } else if (n->kind == NODE_INNER) {
        for (size_t i = 0; i < json_branch_count(n) && position < t->to; i++) {
            visit_tree(t, place, json_branches(n)[i].node, position);
            position += json_node_memory(json_branches(n)[i].node);
        }
    } else {
        for (const uint8_t *at = n->data; at < n->data + n->size && position < t->to; place->index++) {
            const uint8_t *value = json_item_value(n, at);
            place->name = n->kind == NODE_MEMBERS ? at : NULL;
            visit_value(t, place, value, position);
            position += (size_t)(value - at) + json_memory(value);
            at = json_skip(value);
        }
    }
}

/* The offset of the first character at or behind a position, in a string that begins at `start`. */
static size_t character_at(const struct json_node *string, size_t start, size_t position) {
    size_t offset = position > start ? position - start : 0;
    while (offset < string->size && (string->data[offset] & 0xc0) == 0x80)
        offset++;
    return offset < string->size ? offset : string->size;
}

static void visit_value(struct traversal *t, const struct place *place, const uint8_t *value,
                        size_t position) {
    if (position >= t->from) t->begin(t, place, value);
    if (!json_is_large(value)) return;
    const struct json_node *n = json_node_of(value);
    size_t start = position + 1, end = start + json_node_memory(n);
    if (n->kind == NODE_STRING) {
        size_t from = character_at(n, start, t->from), to = character_at(n, start, t->to);
        if (from < to) t->characters(t, place, (struct slice){(const char *)n->data + from, to - from});
    } else {
        visit_tree(t, &(struct place){.parent = place}, json_tree_of(value), start);
    }
    if (end >= t->from && end < t->to) t->end(t, value);
}

/* --- text --- */

static void text_begin(struct traversal *t, const struct place *place, const uint8_t *value) {
    if (place->index) buf_append_char(t->text, ',');
    if (place->name) {
        json_append_flat(t->text, place->name);
        buf_append_char(t->text, ':');
    }
    if (json_is_large(value))
        buf_append_char(t->text, empty_text(value)[0]);
    else
        json_append_flat(t->text, value);
}

static void text_characters(struct traversal *t, const struct place *place, struct slice part) {
    json_append_escaped(t->text, part);
}

static void text_end(struct traversal *t, const uint8_t *large) {
    buf_append_char(t->text, empty_text(large)[1]);
}

void json_piece_text(const struct json_piece *piece, struct buf *out) {
    struct traversal t = {piece->from, piece->to, text_begin, text_characters, text_end, .text = out};
    visit_value(&t, &(struct place){0}, piece->root.at, 0);
}

/* --- commands --- */

static struct slice path_of(struct buf *path, const struct place *place) {
    if (place->parent == NULL) {
        buf_clear(path);
        buf_append_char(path, '$');
        return buf_slice(path);
    }
    path_of(path, place->parent);
    if (place->name == NULL) {
        buf_printf(path, "[%zu]", place->index);
        return buf_slice(path);
    }
    struct slice name = json_flat_string(place->name);
    buf_append_str(path, "[\"");
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] == '"' || name.ptr[i] == '\\') buf_append_char(path, '\\');
        buf_append_char(path, name.ptr[i]);
    }
    buf_append_str(path, "\"]");
    return buf_slice(path);
}

/* Elements share a command until the path changes, which is at the start or the end of a large value. */
static void commands_begin(struct traversal *t, const struct place *place, const uint8_t *value) {
    struct command_writer *w = t->commands;
    buf_clear(t->text);
    if (json_is_large(value))
        buf_append_str(t->text, empty_text(value));
    else
        json_append_flat(t->text, value);
    if (place->parent == NULL || place->name) {
        COMMAND_PUT(w, SLICE("JSON.SET"), w->key, path_of(&t->path, place), buf_slice(t->text));
        return;
    }
    if (w->items == 0) command_add_word(w, SLICE("JSON.ARRAPPEND"), path_of(&t->path, place->parent));
    command_add_word(w, SLICE("JSON.ARRAPPEND"), buf_slice(t->text));
    command_end_item(w);
    if (json_is_large(value)) command_writer_flush(w);
}

static void commands_characters(struct traversal *t, const struct place *place, struct slice part) {
    buf_clear(t->text);
    buf_append_char(t->text, '"');
    json_append_escaped(t->text, part);
    buf_append_char(t->text, '"');
    COMMAND_PUT(t->commands, SLICE("JSON.STRAPPEND"), t->commands->key, path_of(&t->path, place),
                buf_slice(t->text));
}

static void commands_end(struct traversal *t, const uint8_t *large) {
    command_writer_flush(t->commands);
}

void json_piece_commands(const struct json_piece *piece, struct command_writer *w) {
    struct buf text = {0};
    struct traversal t = {piece->from,  piece->to, commands_begin, commands_characters,
                          commands_end, &text,     .commands = w};
    visit_value(&t, &(struct place){0}, piece->root.at, 0);
    buf_deinit(&text);
    buf_deinit(&t.path);
}
