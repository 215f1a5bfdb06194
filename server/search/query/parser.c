/* A precedence parser. An operand goes on for as long as the next token is stronger than the operator before
 * it. The dialects differ mainly in these strengths:
 *
 *                  dialect 1          from dialect 2 on
 *      -a b        -(a b)             (-a) b
 *      @f:a b|c    @f:((a b)|c)       ((@f:a) b)|c
 *      (a) b|c     a (b|c)            (a b)|c
 *
 * An expression of nothing but stop words is NULL, and is left out of the one around it. */
#include "server/search/query/parser.h"
#include "common/base/num.h"
#include "server/search/catalog/catalog.h"
#include "server/search/query/conditions.h"
#include "server/search/query/expand.h"
#include "server/search/text/chinese.h"
#include "server/search/text/language.h"
#include "server/search/text/tokenizer.h"
#include <ctype.h>
#include <math.h>

#define FUZZY_DISTANCE_MAX 3

struct strengths {
    int tilde, quote, minus, word, bar, arrow, colon;
    int pattern; /* also numbers and parameters: as in RediSearch, they join the operand of a field or a sign
                  */
};

static const struct strengths *strengths_of(const struct search_parser *p) {
    static const struct strengths first = {
        .tilde = 1, .quote = 2, .minus = 3, .word = 4, .pattern = 4, .colon = 4, .bar = 5, .arrow = 6};
    static const struct strengths second = {
        .bar = 1, .tilde = 2, .quote = 2, .minus = 2, .word = 2, .arrow = 3, .colon = 3, .pattern = 4};
    return p->query->dialect == 1 ? &first : &second;
}

/* 0: the token ends every expression. */
static int token_strength(const struct search_parser *p) {
    const struct strengths *s = strengths_of(p);
    switch (syntax_kind(p)) {
    case '~': return s->tilde;
    case '"': return s->quote;
    case '-': return s->minus;
    case '|': return s->bar;
    case '(':
    case TOKEN_FIELD:
    case TOKEN_QUOTED:
    case TOKEN_WORD: return s->word;
    case '%':
    case TOKEN_NUMBER:
    case TOKEN_PARAMETER:
    case TOKEN_PATTERN: return s->pattern;
    case TOKEN_ARROW: return syntax_kind_ahead(p) == '{' ? s->arrow : 0;
    default: return 0;
    }
}

static struct search_node *parse_expression(struct search_parser *p, int strength, bool intersects);

static bool can_extend(const struct search_parser *p, const struct search_node *node,
                       enum search_node_kind kind) {
    return node->kind == kind && node->fields == p->fields && !node->field && !node->is_phrase &&
           !node->is_split_text && !node->has_attributes;
}

static struct search_node *join(struct search_parser *p, enum search_node_kind kind, struct search_node *left,
                                struct search_node *right) {
    if (!left || !right) return left ? left : right;
    bool extends_left = can_extend(p, left, kind);
    if (!extends_left && p->query->dialect > 1 && can_extend(p, right, kind)) {
        search_node_add(p->query, right, left);
        memmove(right->children + 1, right->children,
                (right->child_count - 1) * sizeof(struct search_node *));
        right->children[0] = left;
        return right;
    }
    struct search_node *group = extends_left ? left : syntax_wrap(p, kind, left);
    search_node_add(p->query, group, right);
    return group;
}

/* --- text --- */

static bool is_stop_word(const struct search_parser *p, struct slice folded) {
    return !p->query->request->no_stop_words && search_index_is_stop_word(p->query->index, folded);
}

/* A compound stands for its words, and for the synonyms that it has as a whole. */
static struct search_node *compound_node(struct search_parser *p, struct search_node *whole,
                                         struct slice text) {
    struct search_node *words = NULL;
    for (bool has_more = true; has_more && !search_query_has_failed(p->query);) {
        struct slice piece;
        has_more = search_split_at_break(&text, false, &piece);
        struct search_node *word = syntax_term(p, NULL, piece);
        if (word->text.len && !is_stop_word(p, word->text)) words = join(p, SEARCH_NODE_AND, words, word);
    }
    if (p->query->request->verbatim || !search_catalog_is_synonym(p->query->definition, whole->text))
        return words;
    whole->dictionary = SEARCH_COMPOUNDS;
    return join(p, SEARCH_NODE_OR, words, whole);
}

static bool is_chinese(const struct search_parser *p) {
    return p->query->language == SEARCH_LANGUAGE_CHINESE;
}

static bool next_word(struct search_parser *p, struct slice *text, struct search_word *word) {
    return (is_chinese(p) ? search_next_chinese_word : search_next_word)(text, &p->scratch, word);
}

/* Takes the next word off a text, which is split as a document's is. NULL: only stop words are left. */
static struct search_node *take_word(struct search_parser *p, struct slice *text) {
    struct search_word word;
    while (!search_query_has_failed(p->query) && next_word(p, text, &word)) {
        if (is_stop_word(p, word.folded)) continue;
        struct search_node *term = syntax_node(p, SEARCH_NODE_TERM);
        term->text = search_arena_copy(&p->query->arena, word.folded);
        term->spelling = search_arena_copy(&p->query->arena, search_word_spelling(word.raw, &p->scratch));
        return term;
    }
    return NULL;
}

/* The whole may be a synonym, or a word of a document in another language. */
static struct search_node *chinese_node(struct search_parser *p, struct search_node *whole,
                                        struct slice text) {
    struct search_node *words = NULL;
    for (struct search_node *word; (word = take_word(p, &text)) != NULL;) {
        if (slice_eq(word->text, whole->text)) return whole;
        words = join(p, SEARCH_NODE_AND, words, word);
    }
    whole->is_expanded = true;
    return join(p, SEARCH_NODE_OR, words, whole);
}

/* The lexer leaves breaks within a token, since tags and names may have them. Here they separate words. */
static struct search_node *word_node(struct search_parser *p, struct slice text) {
    struct search_node *words = NULL;
    for (bool is_empty = !text.len, has_more = true; has_more && !search_query_has_failed(p->query);) {
        struct slice piece;
        has_more = search_split_at_break(&text, true, &piece);
        if (!piece.len && !is_empty) continue;
        struct search_node *word = syntax_term(p, NULL, piece);
        if ((piece.len && !word->text.len) || is_stop_word(p, word->text)) continue;
        if (is_chinese(p))
            word = chinese_node(p, word, piece);
        else if (search_is_compound(piece))
            word = compound_node(p, word, piece);
        words = join(p, SEARCH_NODE_AND, words, word);
    }
    return words;
}

static struct search_node *simplified(const struct search_parser *p, struct search_node *node) {
    if (is_chinese(p)) search_chinese_simplify((char *)node->text.ptr, node->text.len); /* a copy */
    return node;
}

static struct search_node *either_reading(struct search_parser *p, struct search_node *tokens,
                                          struct search_node *words) {
    if (!words) return tokens;
    struct search_node *either = syntax_wrap(p, SEARCH_NODE_OR, tokens);
    search_node_add(p->query, either, words);
    either->is_split_text = true;
    return either;
}

static bool has_several_words(struct search_parser *p, struct slice text) {
    struct search_word first, second;
    return next_word(p, &text, &first) && next_word(p, &text, &second);
}

/* The words of a text, of which those beside a star are patterns. NULL if the text is just one word.
 * built-in* finds built-inside, and also built-in, whose stop word is not indexed. */
static struct search_node *split_affix_node(struct search_parser *p, enum search_pattern kind,
                                            struct slice text, bool expands_stop_words) {
    struct search_node *words = NULL;
    struct search_word word;
    bool has_stop_pattern = false;
    struct slice whole = text;
    bool is_joined = has_several_words(p, text);
    for (bool is_first = true; !search_query_has_failed(p->query) && next_word(p, &text, &word);
         is_first = false) {
        if (word.raw.len == whole.len) break;
        enum search_pattern affix = text.len ? SEARCH_PATTERN_SUFFIX : SEARCH_PATTERN_PREFIX;
        bool has_star = (is_first || !text.len) && (kind == affix || kind == SEARCH_PATTERN_INFIX);
        bool expands = has_star &&
                       (int64_t)(is_joined ? whole : word.folded).len >= p->query->options->prefix_length_min;
        if (is_stop_word(p, word.folded)) {
            if (!expands || !expands_stop_words) continue;
            has_stop_pattern = true;
        }
        struct search_node *node =
            expands ? syntax_pattern(p, NULL, affix, word.raw) : syntax_term(p, NULL, word.raw);
        node->may_be_short = expands;
        words = join(p, SEARCH_NODE_AND, words, simplified(p, node));
    }
    if (words && words->kind == SEARCH_NODE_AND) words->is_phrase = !is_chinese(p);
    return has_stop_pattern && !is_chinese(p)
               ? either_reading(p, words, split_affix_node(p, kind, whole, false))
               : words;
}

/* With breaks, a star belongs to the piece beside it: ab…cd* is ab cd*. A compound is one piece. */
static struct search_node *pattern_node(struct search_parser *p, enum search_pattern kind, unsigned distance,
                                        struct slice text) {
    struct search_node *pieces = NULL;
    bool is_affix = kind != SEARCH_PATTERN_WILDCARD && kind != SEARCH_PATTERN_FUZZY;
    bool is_long_enough =
        (int64_t)text.len >= p->query->options->prefix_length_min && has_several_words(p, text);
    for (bool is_first = true, is_last = false; !is_last && !search_query_has_failed(p->query);
         is_first = false) {
        struct slice piece;
        is_last = !search_split_at_break(&text, true, &piece);
        if (!piece.len && !(is_first && is_last)) continue;
        bool star_before = is_first && kind != SEARCH_PATTERN_PREFIX,
             star_behind = is_last && kind != SEARCH_PATTERN_SUFFIX;
        enum search_pattern affix = search_affix(star_before, star_behind);
        struct search_node *node;
        if (is_affix && !star_before && !star_behind) {
            node = word_node(p, piece);
        } else {
            node = syntax_pattern(p, NULL, is_affix ? affix : kind, piece);
            node->group.distance = distance;
            node->may_be_short = is_long_enough && node->text.len;
            if (search_is_compound(piece)) node->dictionary = SEARCH_COMPOUNDS;
            node = simplified(p, node);
            if (is_affix && is_chinese(p))
                node = join(p, SEARCH_NODE_OR, split_affix_node(p, affix, piece, true), node);
        }
        pieces = join(p, SEARCH_NODE_AND, pieces, node);
    }
    return pieces;
}

static void extend_phrase(struct search_parser *p, struct search_node *phrase, struct slice text) {
    for (struct search_node *term; (term = take_word(p, &text)) != NULL;) {
        term->is_verbatim = true;
        search_node_add(p->query, phrase, term);
    }
}

/* The text is split as a document's is, whose positions leave out stop words. */
static struct search_node *phrase_node(struct search_parser *p, struct slice text) {
    if (!text.len) return syntax_term(p, NULL, text);
    struct search_node *phrase = syntax_node(p, SEARCH_NODE_AND);
    phrase->is_phrase = true;
    for (struct search_word word;
         !search_query_has_failed(p->query) && search_next_word_or_compound(&text, &p->scratch, &word);)
        if (!is_stop_word(p, word.folded)) extend_phrase(p, phrase, word.raw);
    if (!phrase->child_count) phrase->kind = SEARCH_NODE_NONE;
    return phrase;
}

static struct search_node *parse_token(struct search_parser *p, struct slice *text) {
    enum search_pattern kind = p->lexer.token.pattern;
    bool is_pattern = syntax_kind(p) == TOKEN_PATTERN;
    *text = is_pattern ? syntax_take_text(p) : syntax_take_value(p);
    return is_pattern ? pattern_node(p, kind, 0, *text) : word_node(p, *text);
}

static bool has_separator(struct slice text) {
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '\\' && i + 1 < text.len)
            i++;
        else if (text.ptr[i] != '_' && search_is_escapable(text.ptr[i]))
            return true;
    }
    return false;
}

/* A text is a parameter, or tokens that are written together. The lexer cuts v1.2-rc into v1 .2 rc, but a
 * document has the words v1 2 rc. Where the two differ, either matches. Only a -5 in the query itself must
 * not find 5, since it is meant as a negative number or as an exclusion. */
static struct search_node *parse_word(struct search_parser *p) {
    struct search_token first = p->lexer.token, last = first;
    struct slice text, piece;
    struct search_node *tokens = parse_token(p, &text);
    if (first.kind == TOKEN_PATTERN && first.pattern == SEARCH_PATTERN_WILDCARD) return tokens;
    bool differs = has_separator(text);
    while (!search_query_has_failed(p->query) && search_lexer_continue_text(&p->lexer, &last)) {
        last = p->lexer.token;
        tokens = join(p, SEARCH_NODE_AND, tokens, parse_token(p, &piece));
        text.len = (size_t)(piece.ptr + piece.len - text.ptr);
        differs |= has_separator(piece) || first.kind == TOKEN_PATTERN || last.kind == TOKEN_PATTERN;
    }
    if (!tokens || !differs ||
        (!first.is_parameter && text.len > 1 && text.ptr[0] == '-' &&
         (isdigit((uint8_t)text.ptr[1]) || text.ptr[1] == '.')))
        return tokens;

    bool star_before = first.kind == TOKEN_PATTERN && first.pattern != SEARCH_PATTERN_PREFIX,
         star_behind = last.kind == TOKEN_PATTERN && last.pattern != SEARCH_PATTERN_SUFFIX;
    struct search_node *words = star_before || star_behind
                                    ? split_affix_node(p, search_affix(star_before, star_behind), text, true)
                                    : phrase_node(p, text);
    return either_reading(p, tokens, words);
}

/* In dialect 1, a run of words is one operand. A stop word ends it, and so does a number unless it comes
 * second. */
static struct search_node *parse_words(struct search_parser *p) {
    struct search_node *words = parse_word(p);
    while (words && p->query->dialect == 1 &&
           (syntax_kind(p) == TOKEN_WORD ||
            (syntax_kind(p) == TOKEN_NUMBER && words->kind != SEARCH_NODE_AND)) &&
           !is_stop_word(p, syntax_fold(p, NULL, p->lexer.token.text)))
        words = join(p, SEARCH_NODE_AND, words, parse_word(p));
    return words;
}

/* In dialect 1 a quotation mark is a token. */
static struct search_node *parse_phrase(struct search_parser *p) {
    size_t start = syntax_next(p).offset + 1;
    if (syntax_kind(p) == '"') syntax_refuse(p);
    while (syntax_kind(p) != '"' && syntax_kind(p) != TOKEN_END)
        syntax_next(p);
    size_t end = syntax_expect(p, '"').offset;
    return search_query_has_failed(p->query)
               ? NULL
               : phrase_node(p, (struct slice){p->lexer.query.ptr + start, end - start});
}

static struct search_node *parse_fuzzy(struct search_parser *p) {
    unsigned distance = 0;
    while (distance < FUZZY_DISTANCE_MAX && syntax_take(p, '%'))
        distance++;
    struct search_node *node = pattern_node(p, SEARCH_PATTERN_FUZZY, distance, syntax_take_value(p));
    while (distance--)
        syntax_expect(p, '%');
    return node;
}

/* --- operators --- */

static struct search_node *parse_nested(struct search_parser *p, int strength) {
    if (++p->depth > SEARCH_QUERY_DEPTH_MAX)
        search_refuse(p->query->error, "The query exceeds the limit of %d levels of nesting",
                      SEARCH_QUERY_DEPTH_MAX);
    struct search_node *node = parse_expression(p, strength, true);
    p->depth--;
    return node;
}

static search_field_mask mask_of(const struct search_field *field) {
    return field && field->type == SEARCH_FIELD_TEXT ? (search_field_mask)1 << field->text_number : 0;
}

static struct search_node *parse_field(struct search_parser *p) {
    struct search_token name = syntax_next(p);
    if (syntax_kind(p) == TOKEN_COMPARISON) return search_parse_comparison(p, &name);
    bool is_list = syntax_kind(p) == '|';
    search_field_mask outer = p->fields, named = 0;
    while (syntax_take(p, '|')) {
        struct search_token other =
            syntax_expect(p, syntax_kind(p) == TOKEN_NUMBER ? TOKEN_NUMBER : TOKEN_WORD);
        named |= mask_of(syntax_field(p, &other, SEARCH_FIELD_TEXT));
    }
    syntax_expect(p, ':');
    if (!is_list && syntax_take(p, '{')) return search_parse_tags(p, &name);
    if (!is_list && syntax_take(p, '[')) return search_parse_range(p, &name);
    p->fields &= named | mask_of(syntax_field(p, &name, SEARCH_FIELD_TEXT));
    struct search_node *node = parse_nested(p, strengths_of(p)->colon);
    p->fields = outer;
    return node;
}

static struct search_node *parse_signed(struct search_parser *p, enum search_node_kind kind, int strength) {
    syntax_next(p);
    struct search_node *operand = parse_nested(p, strength);
    return operand ? syntax_wrap(p, kind, operand) : NULL;
}

/* The whole query, or the contents of brackets. */
static struct search_node *parse_group(struct search_parser *p) {
    bool may_be_all = p->depth == 0 || p->fields == SEARCH_ALL_FIELDS;
    return may_be_all && syntax_take(p, '*') ? syntax_node(p, SEARCH_NODE_ALL) : parse_nested(p, 0);
}

static struct search_node *parse_operand(struct search_parser *p) {
    if (syntax_take(p, '(')) {
        struct search_node *node = parse_group(p);
        syntax_expect(p, ')');
        return node;
    }
    switch (syntax_kind(p)) {
    case '-': return parse_signed(p, SEARCH_NODE_NOT, strengths_of(p)->minus);
    case '~': return parse_signed(p, SEARCH_NODE_OPTIONAL, strengths_of(p)->tilde);
    case '%': return parse_fuzzy(p);
    case '"': return parse_phrase(p);
    case TOKEN_QUOTED: return phrase_node(p, syntax_next(p).text);
    case TOKEN_PATTERN: return parse_word(p);
    case TOKEN_FIELD: return parse_field(p);
    case TOKEN_WORD:
        if (p->query->dialect == 1 || !slice_is(p->lexer.token.text, "ismissing") ||
            syntax_kind_ahead(p) != '(')
            break;
        syntax_next(p);
        syntax_next(p);
        return search_parse_missing(p);
    default: break;
    }
    return parse_words(p);
}

static bool parse_boolean(struct slice text, bool *value) {
    *value = slice_is(text, "true") || slice_is(text, "1");
    return *value || slice_is(text, "false") || slice_is(text, "0");
}

static void set_attribute(struct search_parser *p, struct search_node *node, struct slice name,
                          struct slice value) {
    struct buf *error = p->query->error;
    bool is_valid = true;
    node->has_attributes = true;
    if (slice_is(name, "weight")) {
        is_valid = num_parse_double(value.ptr, value.len, &node->weight) && node->weight >= 0 &&
                   isfinite(node->weight);
    } else if (slice_is(name, "slop")) {
        int64_t slop = 0;
        is_valid = num_parse_int64(value.ptr, value.len, &slop) && slop >= SEARCH_ANY_SLOP;
        node->slop = (int32_t)num_clamp(slop, SEARCH_ANY_SLOP, INT32_MAX);
    } else if (slice_is(name, "inorder")) {
        is_valid = node->sets_order = parse_boolean(value, &node->in_order);
    } else if (slice_is(name, "phonetic")) {
        is_valid = node->sets_phonetic = parse_boolean(value, &node->is_phonetic);
    } else if (node->kind != SEARCH_NODE_VECTOR_RANGE ||
               !search_set_vector_option(p, node->set.vector, name, value)) {
        search_refuse(error, "Invalid attribute %.*s", SEARCH_QUOTED(name));
    }
    if (!is_valid)
        search_refuse(error, "Invalid value (%.*s) for `%.*s`", SEARCH_QUOTED(value), SEARCH_QUOTED(name));
}

/* Without `intersects`, it ends before an adjacent operand. So a long intersection needs no recursion. */
static struct search_node *parse_expression(struct search_parser *p, int strength, bool intersects) {
    const struct strengths *s = strengths_of(p);
    struct search_node *node = parse_operand(p);
    while (token_strength(p) > strength) {
        if (syntax_take(p, TOKEN_ARROW)) {
            syntax_expect(p, '{');
            for (struct slice name, value; syntax_take_attribute(p, &name, &value);)
                if (node) set_attribute(p, node, name, value);
        } else if (syntax_take(p, '|')) {
            node = join(p, SEARCH_NODE_OR, node, parse_expression(p, s->bar, true));
        } else if (intersects) {
            node = join(p, SEARCH_NODE_AND, node, parse_expression(p, s->word, false));
        } else {
            break;
        }
    }
    return node;
}

/* --- the whole request --- */

static struct search_node *parse_text(struct search_parser *p) {
    search_lexer_next(&p->lexer);
    struct search_node *root = syntax_kind(p) == TOKEN_END ? NULL : parse_group(p);
    if (!root) root = syntax_node(p, SEARCH_NODE_NONE);
    if (syntax_kind(p) == TOKEN_ARROW && p->query->dialect == 1)
        search_refuse(p->query->error, "Syntax error at offset %zu near >[ (KNN needs DIALECT 2)",
                      p->lexer.token.offset);
    if (syntax_take(p, TOKEN_ARROW)) {
        syntax_expect(p, '[');
        search_parse_knn(p, root->kind != SEARCH_NODE_ALL);
        if (root->kind == SEARCH_NODE_ALL) root->weight = 0;
    }
    syntax_expect(p, TOKEN_END);
    return root;
}

static search_field_mask searched_fields(const struct search_query *query) {
    struct search_words names = query->request->in_fields;
    search_field_mask fields = names.count ? 0 : SEARCH_ALL_FIELDS;
    for (size_t i = 0; i < names.count; i++)
        fields |= mask_of(search_schema_field(query->index->schema, names.words[i]));
    return fields;
}

/* One Chinese document that could not be indexed does not stop queries in other languages. */
static const char *missing_library(const struct search_query *query) {
    const char *error = search_index_library_error(query->index);
    if (error && search_schema_load_libraries(query->index->schema)) return error;
    for (size_t at = 0; error && at < query->request->query.len; at++)
        if (search_chinese_is_at(query->request->query, at)) return error;
    return query->language == SEARCH_LANGUAGE_CHINESE ? search_chinese_error() : NULL;
}

bool search_query_parse(struct search_query *query) {
    const struct search_request *request = query->request;
    query->dialect = request->dialect ? request->dialect : (unsigned)query->options->default_dialect;
    query->language =
        search_language_find(request->language.ptr ? request->language : query->index->schema->language);
    if (query->language < 0) return search_refuse(query->error, "No such language");
    const char *missing = missing_library(query);
    if (missing) return search_refuse(query->error, "%s", missing);
    if (request->query.len > SEARCH_QUERY_BYTES_MAX)
        return search_refuse(query->error, "The query exceeds the limit of %d bytes", SEARCH_QUERY_BYTES_MAX);

    struct search_parser p = {.query = query,
                              .lexer = {request->query, query->dialect, .token.text = SLICE("")},
                              .fields = searched_fields(query),
                              .bytes = request->query.len};
    query->root = parse_text(&p);
    for (size_t i = 0; i < request->filter_count; i++)
        query->root =
            join(&p, SEARCH_NODE_AND, query->root, search_parse_legacy_filter(&p, &request->filters[i]));
    if (request->in_keys.words)
        query->root = join(&p, SEARCH_NODE_AND, query->root, syntax_node(&p, SEARCH_NODE_KEYS));
    buf_deinit(&p.scratch);
    search_query_expand_words(query);
    return !search_query_has_failed(query);
}
