/* Prints large values, and values with white space. Everything else is left to text.c, which is faster. */
#include "server/types/json/print.h"
#include "server/types/json/node.h"
#include "server/types/json/text.h"

static void append_string(struct buf *out, struct slice s) {
    buf_append_char(out, '"');
    json_append_escaped(out, s);
    buf_append_char(out, '"');
}

/* Appends the items of a tree, with a comma behind each. */
static void append_tree(struct buf *out, const struct json_node *n) {
    if (n->kind == NODE_INNER) {
        for (size_t i = 0; i < json_branch_count(n); i++)
            append_tree(out, json_branches(n)[i].node);
    } else if (n->memory_below == 0 && n->size <= JSON_FLAT_BYTES_MAX) {
        json_append_items(out, n->data, n->data + n->size, n->kind == NODE_MEMBERS);
    } else {
        for (const uint8_t *at = n->data; at < n->data + n->size; at = json_skip(at)) {
            if (n->kind == NODE_MEMBERS) {
                json_append_flat(out, at);
                buf_append_char(out, ':');
            }
            at = json_item_value(n, at);
            json_append_text(out, (struct json_value){at});
            buf_append_char(out, ',');
        }
    }
}

void json_append_text(struct buf *out, struct json_value v) {
    if (!json_is_large(v.at)) {
        json_append_flat(out, v.at);
        return;
    }
    buf_reserve(out, json_text_length(v.at));
    if (*v.at == TAG_LARGE_STRING) {
        append_string(out, json_as_string(v));
        return;
    }
    buf_append_char(out, *v.at == TAG_LARGE_OBJECT ? '{' : '[');
    append_tree(out, json_tree_of(v.at));
    out->len -= json_count(v) > 0;
    buf_append_char(out, *v.at == TAG_LARGE_OBJECT ? '}' : ']');
}

/* --- with white space --- */

static bool is_full(const struct json_printer *p) {
    return p->text.len > JSON_REPLY_BYTES_MAX;
}

static void put_space(struct json_printer *p, struct slice space) {
    if (space.len && !is_full(p)) buf_append_slice(&p->text, space);
}

static void begin_line(struct json_printer *p) {
    put_space(p, p->newline);
    for (size_t i = 0; i < p->depth; i++)
        put_space(p, p->indent);
}

void json_print_open(struct json_printer *p, char bracket) {
    buf_append_char(&p->text, bracket);
    p->depth++;
    p->has_item = false;
}

void json_print_element(struct json_printer *p) {
    if (p->has_item) buf_append_char(&p->text, ',');
    p->has_item = true;
    begin_line(p);
}

void json_print_name(struct json_printer *p, struct slice name) {
    json_print_element(p);
    append_string(&p->text, name);
    buf_append_char(&p->text, ':');
    put_space(p, p->space);
}

void json_print_close(struct json_printer *p, char bracket) {
    p->depth--;
    if (p->has_item) begin_line(p);
    p->has_item = true;
    buf_append_char(&p->text, bracket);
}

void json_print_value(struct json_printer *p, struct json_value v) {
    if (is_full(p)) return;
    if (p->indent.len + p->newline.len + p->space.len == 0 || !json_is_container(v)) {
        json_append_text(&p->text, v);
        return;
    }
    bool object = json_kind_of(v) == JSON_OBJECT;
    json_print_open(p, object ? '{' : '[');
    for (struct json_iterator it = json_iterate(v); !is_full(p) && json_next(&it);) {
        if (object)
            json_print_name(p, it.name);
        else
            json_print_element(p);
        json_print_value(p, it.value);
    }
    json_print_close(p, object ? '}' : ']');
}
