/* libyaml handles CR, CRLF, a byte order mark and UTF-16, but leaves merge keys to its caller. */
#include "ctl/deployment/yaml_text.h"
#include "common/base/panic.h"

#define NBSP            "\xc2\xa0"
#define HASH_DIGITS_MIN 41 /* more than a commit's id, which a comment may name */
#define MERGE_DEPTH_MAX 64

struct reader {
    yaml_document_t *document;
    const char *path;
    struct buf *error;
};

__attribute__((format(printf, 3, 4))) static bool fail(struct reader *r, unsigned line, const char *format,
                                                       ...) {
    va_list args;
    va_start(args, format);
    buf_printf(r->error, "%s:%u: ", r->path, line);
    buf_vprintf(r->error, format, args);
    va_end(args);
    return false;
}

/* --- mistakes in the text --- */

/* Whether the byte at `i` is an LF, or a CR that no LF follows. UTF-16 has a zero byte between the two. */
static bool ends_line(struct slice text, size_t i) {
    if (text.ptr[i] != '\r') return text.ptr[i] == '\n';
    i += i + 1 < text.len && text.ptr[i + 1] == '\0' ? 2 : 1;
    return i >= text.len || text.ptr[i] != '\n';
}

static bool fail_syntax(struct reader *r, const yaml_parser_t *parser, struct slice text) {
    unsigned line = (unsigned)parser->problem_mark.line + 1, at_line = 1;
    bool has_tab = false;
    for (size_t i = 0; i < text.len; i++) {
        if (parser->error == YAML_READER_ERROR && i <= parser->problem_offset) line = at_line;
        has_tab |= at_line == line && text.ptr[i] == '\t';
        at_line += ends_line(text, i);
    }
    if (parser->error == YAML_READER_ERROR)
        return fail(r, line, "%s; save the file as plain text in UTF-8", parser->problem);
    if (has_tab && parser->error == YAML_SCANNER_ERROR)
        return fail(r, line, "this line has a tab; YAML is indented with blanks");
    fail(r, line, "this is not valid YAML: %s", parser->problem ? parser->problem : "out of memory");
    if (parser->context && parser->context_mark.line + 1 != line)
        buf_printf(r->error, " (%s that begins in line %zu)", parser->context, parser->context_mark.line + 1);
    buf_append_str(r->error, ". An IPv6 address, or a value with one of # * & [ ] { }, needs quotes");
    return false;
}

/* Text that is copied from a web page may be indented with non-breaking spaces, which YAML takes for letters.
 */
static bool has_ordinary_blanks(struct reader *r, struct slice text) {
    bool is_comment = false;
    for (size_t i = 0, line = 1; i + 1 < text.len; i++) {
        is_comment = text.ptr[i] == '#' || (is_comment && !ends_line(text, i));
        line += ends_line(text, i);
        if (!is_comment && memcmp(text.ptr + i, NBSP, strlen(NBSP)) == 0)
            return fail(r, (unsigned)line, "this line has a non-breaking space; use ordinary blanks");
    }
    return true;
}

static bool is_at_end(struct reader *r, yaml_parser_t *parser, struct slice text) {
    yaml_document_t next;
    if (!yaml_parser_load(parser, &next)) return fail_syntax(r, parser, text);
    const yaml_node_t *root = yaml_document_get_root_node(&next);
    bool ok =
        root == NULL || is_null(root) || fail(r, line_of(root), "a second document begins; remove the '---'");
    yaml_document_delete(&next);
    return ok;
}

/* `letters` has one byte for each character of the text. */
static bool is_cut_at_hash(const yaml_node_t *node, const char *letters) {
    if (node->type != YAML_SCALAR_NODE || node->data.scalar.style != YAML_PLAIN_SCALAR_STYLE) return false;
    for (size_t line = 0; line < node->end_mark.line && strchr(letters, '\n'); line++)
        letters = strchr(letters, '\n') + 1;
    letters += strnlen(letters, node->end_mark.column);
    letters += strspn(letters, " \t");
    return letters[0] == '#' && strspn(letters + 1, "0123456789abcdefABCDEF") >= HASH_DIGITS_MIN;
}

/* In `user: app on #<hash> ~*`, YAML takes the password and the rights for a comment. */
static bool has_whole_values(struct reader *r, struct slice text) {
    struct buf letters = {0};
    bool ok = true;
    for (size_t i = 0; i < text.len; i++)
        if (text.ptr[i] && (text.ptr[i] & 0xc0) != 0x80)
            buf_append_char(&letters, ends_line(text, i) ? '\n' : text.ptr[i]);
    for (const yaml_node_t *node = r->document->nodes.start; ok && node < r->document->nodes.top; node++)
        if (is_cut_at_hash(node, buf_cstr(&letters)))
            ok = fail(r, line_of(node),
                      "YAML reads the password's #hash as a comment; put the whole value in quotes");
    buf_deinit(&letters);
    return ok;
}

/* --- merge keys --- */

static yaml_node_pair_t *find_pair(struct reader *r, const yaml_node_t *mapping, const char *name) {
    for (yaml_node_pair_t *pair = mapping->data.mapping.pairs.start; pair < mapping->data.mapping.pairs.top;
         pair++) {
        const char *key = text_of(yaml_document_get_node(r->document, pair->key));
        if (key == name || (key && name && strcmp(key, name) == 0)) return pair;
    }
    return NULL;
}

/* The mapping's own keys win, and then those of earlier sources. */
static bool merge(struct reader *r, int index, int depth) {
    yaml_node_t *node = yaml_document_get_node(r->document, index);
    yaml_node_pair_t *pair = node->type == YAML_MAPPING_NODE ? find_pair(r, node, "<<") : NULL;
    if (pair == NULL) return true;
    int only = pair->value;
    const yaml_node_t *value = yaml_document_get_node(r->document, only);
    bool is_list = value->type == YAML_SEQUENCE_NODE;
    const int *end = is_list ? value->data.sequence.items.top : &only + 1;
    memmove(pair, pair + 1, (size_t)(--node->data.mapping.pairs.top - pair) * sizeof(*pair));
    for (const int *item = is_list ? value->data.sequence.items.start : &only; item < end; item++) {
        const yaml_node_t *source = yaml_document_get_node(r->document, *item);
        if (source->type != YAML_MAPPING_NODE || source == node || depth == MERGE_DEPTH_MAX ||
            find_pair(r, node, "<<"))
            return fail(r, line_of(node), "give '<<' once, with another mapping or a list of them");
        if (!merge(r, *item, depth + 1)) return false;
        for (pair = source->data.mapping.pairs.start; pair < source->data.mapping.pairs.top; pair++)
            if (!find_pair(r, node, text_of(yaml_document_get_node(r->document, pair->key))))
                must(yaml_document_append_mapping_pair(r->document, index, pair->key, pair->value));
    }
    return true;
}

bool yaml_text_load(yaml_document_t *out, const char *path, struct slice text, struct buf *error) {
    struct reader r = {out, path, error};
    yaml_parser_t parser;
    must(yaml_parser_initialize(&parser));
    yaml_parser_set_input_string(&parser, (const unsigned char *)(text.ptr ? text.ptr : ""), text.len);
    bool is_loaded =
        has_ordinary_blanks(&r, text) && (yaml_parser_load(&parser, out) || fail_syntax(&r, &parser, text));
    bool ok = is_loaded && is_at_end(&r, &parser, text) && has_whole_values(&r, text);
    for (int index = 1; ok && yaml_document_get_node(out, index); index++)
        ok = merge(&r, index, 0);
    if (is_loaded && !ok) yaml_document_delete(out);
    yaml_parser_delete(&parser);
    return ok;
}
