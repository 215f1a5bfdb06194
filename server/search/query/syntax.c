/* See syntax.h. A parameter stands for one value, and is never read as syntax. */
#include "server/search/query/syntax.h"
#include "common/base/num.h"
#include "common/base/unicode.h"
#include "server/search/text/tokenizer.h"
#include <stdio.h>

/* --- tokens --- */

int syntax_kind_ahead(const struct search_parser *p) {
    struct search_lexer ahead = p->lexer;
    search_lexer_next(&ahead);
    return ahead.token.kind;
}

struct search_token syntax_next(struct search_parser *p) {
    struct search_token passed = p->lexer.token;
    search_lexer_next(&p->lexer);
    return passed;
}

bool syntax_take(struct search_parser *p, int kind) {
    if (syntax_kind(p) != kind) return false;
    search_lexer_next(&p->lexer);
    return true;
}

bool syntax_take_keyword(struct search_parser *p, const char *word) {
    return slice_is(p->lexer.token.text, word) && syntax_take(p, TOKEN_WORD);
}

struct search_token syntax_expect(struct search_parser *p, int kind) {
    if (syntax_kind(p) != kind) syntax_refuse(p);
    return syntax_next(p);
}

void syntax_refuse_at(struct search_parser *p, const struct search_token *token, const char *reason) {
    search_refuse(p->query->error, "%s at offset %zu near %.*s", reason, token->offset,
                  SEARCH_QUOTED(token->text));
}

void syntax_refuse(struct search_parser *p) {
    syntax_refuse_at(p, &p->lexer.token, "Syntax error");
}

/* --- values --- */

struct slice syntax_parameter(struct search_parser *p, struct slice name) {
    struct slice value;
    if (search_request_param(p->query->request, name, &value)) return value;
    search_refuse(p->query->error, "No such parameter `%.*s`", SEARCH_QUOTED(name));
    return SLICE("");
}

/* RediSearch removes escapes from parameters, so some libraries add them. Some of those escape only a few
 * characters, and some all punctuation except for the backslash. */
static bool looks_escaped(struct slice value) {
    bool has_bare_backslash = false, escapes_just_punctuation = true;
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] != '\\') {
            escapes_just_punctuation &= value.ptr[i] == '_' || !search_is_escapable(value.ptr[i]);
        } else if (i + 1 < value.len && search_is_escapable(value.ptr[i + 1])) {
            i++;
            escapes_just_punctuation &= value.ptr[i] != '_' && value.ptr[i] != '\\';
        } else {
            has_bare_backslash = true;
        }
    }
    return !has_bare_backslash || escapes_just_punctuation;
}

static struct slice escape_backslashes(struct search_parser *p, struct slice value) {
    char *escaped = search_arena_alloc(&p->query->arena, 2 * value.len);
    size_t len = 0;
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] == '\\') escaped[len++] = '\\';
        escaped[len++] = value.ptr[i];
    }
    return (struct slice){escaped, len};
}

struct slice syntax_take_text(struct search_parser *p) {
    if (p->lexer.token.is_parameter && p->query->dialect == 1) syntax_refuse(p);
    struct search_token token = syntax_next(p);
    if (!token.is_parameter) return token.text;
    struct slice value = syntax_parameter(p, token.text);
    p->bytes += value.len;
    bool is_wildcard = token.kind == TOKEN_PATTERN && token.pattern == SEARCH_PATTERN_WILDCARD;
    if (p->bytes <= SEARCH_QUERY_BYTES_MAX)
        return is_wildcard || looks_escaped(value) ? value : escape_backslashes(p, value);
    search_refuse(p->query->error, "The query with its parameters exceeds the limit of %d bytes",
                  SEARCH_QUERY_BYTES_MAX);
    return SLICE("");
}

bool syntax_has_value(const struct search_parser *p) {
    return syntax_kind(p) >= TOKEN_WORD && syntax_kind(p) <= TOKEN_PARAMETER;
}

struct slice syntax_take_value(struct search_parser *p) {
    if (!syntax_has_value(p)) syntax_refuse(p);
    return syntax_take_text(p);
}

struct search_bound syntax_number(struct search_parser *p, struct slice text, const char *complaint,
                                  bool may_exclude) {
    struct search_bound number = {.is_excluded = may_exclude && text.len && text.ptr[0] == '('};
    struct slice digits = {text.ptr + number.is_excluded, text.len - number.is_excluded};
    if (!num_parse_double(digits.ptr, digits.len, &number.value)) {
        search_refuse(p->query->error, "%s: %.*s", complaint, SEARCH_QUOTED(text));
        return (struct search_bound){0};
    }
    search_bound_read_digits(&number, digits);
    return number;
}

struct search_bound syntax_take_number(struct search_parser *p, const char *complaint, bool may_exclude) {
    bool is_excluded = may_exclude && syntax_take(p, '(');
    int sign = 1;
    while (syntax_take(p, '-'))
        sign = -sign;
    if (syntax_kind(p) != TOKEN_NUMBER && syntax_kind(p) != TOKEN_PARAMETER) syntax_refuse(p);
    struct search_bound number = syntax_number(p, syntax_take_text(p), complaint, may_exclude);
    number.value *= sign;
    number.remainder *= sign;
    number.is_excluded |= is_excluded;
    return number;
}

bool syntax_take_attribute(struct search_parser *p, struct slice *name, struct slice *value) {
    while (syntax_take(p, ';')) {
    }
    if (syntax_take(p, '}')) return false;
    *name = syntax_expect(p, TOKEN_PARAMETER).text;
    syntax_expect(p, ':');
    *value = syntax_take_value(p);
    if (syntax_kind(p) != '}') syntax_expect(p, ';');
    return !search_query_has_failed(p->query);
}

struct slice syntax_unescape(struct search_parser *p, struct slice text) {
    char *plain = search_arena_alloc(&p->query->arena, text.len + 1);
    size_t len = 0;
    for (size_t i = 0; i < text.len; i++) {
        i += text.ptr[i] == '\\' && i + 1 < text.len && search_is_escapable(text.ptr[i + 1]);
        plain[len++] = text.ptr[i];
    }
    return (struct slice){plain, len};
}

struct slice syntax_fold(struct search_parser *p, const struct search_field *tags, struct slice text) {
    buf_clear(&p->scratch);
    (tags ? unicode_append_folded : search_word_fold)(&p->scratch, text);
    return search_arena_copy(&p->query->arena, buf_slice(&p->scratch));
}

/* --- fields --- */

const struct search_field *syntax_any_field(struct search_parser *p, const struct search_token *name) {
    const struct search_schema *schema = p->query->index->schema;
    const struct search_field *field = search_schema_field(schema, syntax_unescape(p, name->text));
    if (!field && p->query->dialect > 1) syntax_refuse_at(p, name, "Unknown field");
    return field;
}

const struct search_field *syntax_field(struct search_parser *p, const struct search_token *name,
                                        enum search_field_type type) {
    const struct search_field *field = syntax_any_field(p, name);
    if (field && field->type != type && p->query->dialect > 1) {
        char reason[32];
        snprintf(reason, sizeof(reason), "Expected a %s field", search_field_type_name(type));
        syntax_refuse_at(p, name, reason);
    }
    return field && field->type == type && !field->no_index ? field : NULL;
}

/* --- nodes --- */

struct search_node *syntax_node(struct search_parser *p, enum search_node_kind kind) {
    return search_node_create(p->query, kind, p->fields);
}

struct search_node *syntax_wrap(struct search_parser *p, enum search_node_kind kind,
                                struct search_node *child) {
    struct search_node *node = syntax_node(p, kind);
    search_node_add(p->query, node, child);
    return node;
}

static struct search_node *text_node(struct search_parser *p, enum search_node_kind kind,
                                     const struct search_field *tags, struct slice text) {
    struct search_node *node = search_node_create(p->query, kind, tags ? SEARCH_ALL_FIELDS : p->fields);
    node->field = tags;
    if (tags) node->dictionary = (int)tags->number;
    node->spelling = node->text = tags && tags->case_sensitive ? text : syntax_fold(p, tags, text);
    if (slice_eq(node->text, text)) return node;
    buf_clear(&p->scratch);
    unicode_append_lower(&p->scratch, text);
    if (!slice_eq(node->text, buf_slice(&p->scratch)))
        node->spelling = search_arena_copy(&p->query->arena, buf_slice(&p->scratch));
    return node;
}

static bool may_be_empty(const struct search_parser *p, const struct search_field *tags) {
    if (tags) return tags->index_empty;
    const struct search_schema *schema = p->query->index->schema;
    for (const struct search_field *f = schema->fields; f < schema->fields + schema->field_count; f++)
        if (f->type == SEARCH_FIELD_TEXT && f->index_empty && p->fields >> f->text_number & 1) return true;
    return p->fields == SEARCH_ALL_FIELDS;
}

struct search_node *syntax_term(struct search_parser *p, const struct search_field *tags, struct slice text) {
    if (!text.len && !may_be_empty(p, tags))
        search_refuse(p->query->error,
                      "Use `INDEXEMPTY` in field creation: this field does not index empty values");
    struct search_node *node = text_node(p, SEARCH_NODE_TERM, tags, syntax_unescape(p, text));
    if (tags && tags->separator && node->text.len > SEARCH_TAG_BYTES_MAX)
        node->text.len = SEARCH_TAG_BYTES_MAX;
    return node;
}

struct search_node *syntax_pattern(struct search_parser *p, const struct search_field *tags,
                                   enum search_pattern kind, struct slice text) {
    if (kind != SEARCH_PATTERN_WILDCARD) text = syntax_unescape(p, text);
    if (text.len > SEARCH_PATTERN_BYTES_MAX)
        search_refuse(p->query->error, "A pattern exceeds the limit of %d bytes", SEARCH_PATTERN_BYTES_MAX);
    struct search_node *node = text_node(p, SEARCH_NODE_PATTERN, tags, text);
    node->group.pattern = kind;
    return node;
}
