/* Compiles a path by recursive descent. Spaces may stand between any two tokens.
 *
 *      path       $ steps   operand           a legacy path lacks the $, and perhaps its first dot
 *      step       .name  .*  [selector]  .[selector]  ..name  ..*  ..[selector]
 *      selector   *   1,-2   "a",'b'   start:stop:step   ?condition
 *      condition  operand   operand operator operand   (condition)   !condition   joined by && and ||
 *      operand    term   term~   term.function(operands)   -operand   joined by + - * / %
 *      term       @ steps   $ steps   a JSON value   function(operands)   (operand)
 *
 * Release 0.3.0 took `a~` and `-$` for names. A path that is valid in its syntax keeps that meaning, because
 * replicas and files hold such paths. Any other path with these is parsed again, with them as operators.
 *
 * After an error no input is left, so all functions return soon, and still with valid parts. */
#include "common/base/regex.h"
#include "server/types/json/builder.h"
#include "server/types/json/functions.h"
#include "server/types/json/parse.h"
#include "server/types/json/path_int.h"

#define REGEXES_MAX 64
#define EXPECTED    "expected one of the following: "

struct parser {
    struct json_path *path;
    struct slice text;
    size_t at, error_at;
    const char *error;
    struct buf pattern_error;
    unsigned nesting, regexes;
    unsigned currents;   /* how many @ the innermost filter has so far */
    uint32_t first_term; /* it was parsed before the path turned out to be a projection */
    bool prefers_operators, has_parentheses;
};

static void fail(struct parser *p, const char *error) {
    if (p->error) return;
    p->error = error;
    p->error_at = p->at;
    p->at = p->text.len;
}

static uint32_t add(struct parser *p, struct json_part part) {
    buf_append(&p->path->parts, &part, sizeof(part));
    size_t number = p->path->parts.len / sizeof(part);
    if (number > JSON_PATH_PARTS_MAX) fail(p, "the path has too many parts");
    return (uint32_t)number;
}

static void nest(struct parser *p) {
    if (++p->nesting > JSON_PATH_NESTING_MAX) fail(p, "the path is nested too deeply");
}

/* --- tokens --- */

static uint8_t current(const struct parser *p) {
    return p->at < p->text.len ? (uint8_t)p->text.ptr[p->at] : 0;
}

static uint8_t peek(struct parser *p) {
    while (current(p) == ' ')
        p->at++;
    return current(p);
}

static inline bool accept(struct parser *p, const char *token) {
    size_t len = strlen(token);
    if (peek(p) != (uint8_t)*token || len > p->text.len - p->at ||
        memcmp(p->text.ptr + p->at, token, len) != 0)
        return false;
    p->at += len;
    return true;
}

static bool is_digit(uint8_t c) {
    return c >= '0' && c <= '9';
}

static bool is_letter(uint8_t c) {
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
}

static bool is_name_char(uint8_t c) {
    return is_letter(c) || is_digit(c) || c >= 0x80 || (c && c != '.' && strchr("_-`~+#%$^/:", c));
}

static bool at_string(struct parser *p) {
    return peek(p) == '"' || current(p) == '\'';
}

static bool at_number(struct parser *p) {
    return peek(p) == '-' || is_digit(current(p));
}

/* The name of a function or an operator; it may be empty. */
static struct slice take_word(struct parser *p) {
    bool has_word = is_letter(peek(p));
    size_t start = p->at;
    while (has_word && (is_letter(current(p)) || is_digit(current(p)) || current(p) == '_'))
        p->at++;
    return (struct slice){p->text.ptr + start, p->at - start};
}

static bool at_any(struct parser *p, const char *characters) {
    return peek(p) && strchr(characters, current(p));
}

static bool at_call(struct parser *p, bool after_dot) {
    size_t start = p->at;
    bool is_call = (!after_dot || accept(p, ".")) && take_word(p).len && peek(p) == '(';
    p->at = start;
    return is_call;
}

/* Tells `@ in [1]` and `@ + 1` from a first step without a dot. */
static bool at_operator(struct parser *p) {
    size_t start = p->at;
    bool is_apart = current(p) == ' ', is_sign = at_any(p, "+-*/%"), is_star = current(p) == '*';
    p->at += is_sign;
    bool is_operator =
        is_star || (is_apart && (is_sign || json_relation_named(take_word(p))) && !is_name_char(current(p)));
    is_operator = is_operator && (at_any(p, is_sign ? "@$(" : "@$([{'\"") || at_number(p) ||
                                  (is_letter(current(p)) && !json_relation_named(take_word(p))));
    p->at = start;
    return is_operator;
}

/* One that is too large becomes the largest. */
static int64_t parse_integer(struct parser *p) {
    bool negative = accept(p, "-");
    if (!is_digit(current(p))) fail(p, EXPECTED "'<number>'");
    if (accept(p, "0")) return 0;
    int64_t number = 0;
    for (; is_digit(current(p)); p->at++)
        number = number < INT64_MAX / 10 ? number * 10 + (current(p) - '0') : INT64_MAX;
    return negative ? -number : number;
}

static struct slice unescape(struct parser *p, struct slice s) {
    if (p->path->unescaped == NULL) p->path->unescaped = mem_alloc(p->text.len);
    char *start = p->path->unescaped + (s.ptr - p->text.ptr), *to = start;
    for (size_t i = 0; i < s.len; i++) {
        i += s.ptr[i] == '\\';
        *to++ = s.ptr[i];
    }
    return (struct slice){start, (size_t)(to - start)};
}

/* Only the backslash and the string's own quote can be escaped. */
static struct slice parse_string(struct parser *p) {
    if (at_string(p)) {
        uint8_t quote = current(p);
        bool escaped = false;
        for (size_t start = ++p->at; p->at < p->text.len; p->at++) {
            if (current(p) == quote) {
                struct slice s = {p->text.ptr + start, p->at++ - start};
                return escaped ? unescape(p, s) : s;
            }
            if (current(p) != '\\') continue;
            escaped = true;
            p->at++;
            if (current(p) != quote && current(p) != '\\') break;
        }
    }
    fail(p, EXPECTED "<string>");
    return SLICE("");
}

/* --- literals --- */

static void parse_number_literal(struct parser *p) {
    size_t start = p->at;
    do
        p->at++;
    while (current(p) &&
           strchr((p->text.ptr[p->at - 1] | 0x20) == 'e' ? "0123456789+-" : "0123456789.eE", current(p)) &&
           !at_call(p, true));
    struct buf storage = {0};
    struct json_value number;
    if (json_parse_flat((struct slice){p->text.ptr + start, p->at - start}, &storage, &number))
        buf_append_slice(&p->path->literals, buf_slice(&storage));
    else
        fail(p, EXPECTED "'<number>'");
    buf_deinit(&storage);
}

static void parse_scalar(struct parser *p) {
    struct buf *literals = &p->path->literals;
    if (at_string(p))
        json_put_string(literals, parse_string(p));
    else if (at_number(p))
        parse_number_literal(p);
    else if (accept(p, "true"))
        json_put_tag(literals, TAG_TRUE);
    else if (accept(p, "false"))
        json_put_tag(literals, TAG_FALSE);
    else if (accept(p, "null"))
        json_put_tag(literals, TAG_NULL);
    else
        fail(p, EXPECTED "'[?(filter_expression)]'");
}

static void parse_item(struct parser *p, struct json_builder *b) {
    bool is_object = accept(p, "{");
    if (!is_object && !accept(p, "[")) {
        parse_scalar(p);
        if (p->error == NULL) json_builder_add(b);
        return;
    }
    if (!json_builder_open(b, is_object)) fail(p, "the path is nested too deeply");
    for (size_t count = 0; p->error == NULL && !accept(p, is_object ? "}" : "]"); count++) {
        if (count && !accept(p, ",")) fail(p, EXPECTED "','");
        if (is_object && count == JSON_FLAT_MEMBERS_MAX) fail(p, "an object has more than 128 members");
        if (is_object) json_put_string(b->out, parse_string(p));
        if (is_object && !accept(p, ":")) fail(p, EXPECTED "':'");
        parse_item(p, b);
    }
    if (p->error == NULL) json_builder_close(b);
}

static uint32_t parse_literal(struct parser *p) {
    size_t offset = p->path->literals.len;
    if (at_any(p, "[{")) {
        struct json_builder *builder = mem_alloc(sizeof(*builder));
        json_builder_init(builder, NULL, &p->path->literals);
        parse_item(p, builder);
        mem_free(builder);
        p->path->is_extended = true;
    } else {
        parse_scalar(p);
    }
    return add(p, (struct json_part){PART_LITERAL, .literal = offset});
}

/* --- patterns --- */

struct regex *json_pattern_create(enum json_part_kind kind, struct slice pattern, unsigned others,
                                  struct buf *error) {
    if (kind != PART_MATCH_WHOLE) return regex_create(pattern, 0, others, error);
    struct buf anchored = {0};
    buf_append_str(&anchored, "^(?:");
    buf_append_slice(&anchored, pattern);
    buf_append_str(&anchored, ")$");
    struct regex *regex = regex_create(buf_slice(&anchored), 0, others, error);
    buf_deinit(&anchored);
    return regex;
}

static bool has_pattern(enum json_part_kind kind) {
    return kind == PART_MATCHES || kind == PART_SEARCH || kind == PART_MATCH_WHOLE;
}

static struct regex *compile_pattern(struct parser *p, enum json_part_kind kind,
                                     const struct json_part *operand) {
    if (++p->regexes > REGEXES_MAX) fail(p, "the path has too many regular expressions");
    if (p->error || operand->kind != PART_LITERAL) return NULL;
    struct json_value pattern = {json_bytes(&p->path->literals) + operand->literal};
    if (json_kind_of(pattern) != JSON_STRING) return NULL;
    struct regex *regex = json_pattern_create(kind, json_as_string(pattern), p->regexes - 1,
                                              p->path->is_strict ? &p->pattern_error : NULL);
    if (p->pattern_error.len) fail(p, buf_cstr(&p->pattern_error));
    return regex;
}

/* --- operands --- */

static uint32_t parse_steps(struct parser *p, bool after_dot);
static uint32_t parse_conditions(struct parser *p, enum json_part_kind kind);
static uint32_t parse_operand(struct parser *p);

/* Parentheses may hold either an operand or a condition. */
static uint32_t require_operand(struct parser *p, uint32_t part) {
    if (json_part(p->path, part)->kind >= PART_RELATION) fail(p, "a condition is used as a value");
    return part;
}

static uint32_t add_pair(struct parser *p, enum json_part_kind kind, uint32_t left, uint32_t right) {
    struct json_part part = {kind, .left = require_operand(p, left), .right = require_operand(p, right)};
    if (has_pattern(kind)) part.regex = compile_pattern(p, kind, json_part(p->path, right));
    return add(p, part);
}

static uint32_t linked(struct parser *p, uint32_t part, uint32_t next) {
    json_part(p->path, part)->next = next;
    return part;
}

/* `currents` is the parser's count before the first argument. */
static uint32_t add_call(struct parser *p, struct slice name, uint32_t first, unsigned currents) {
    struct json_part call = {PART_CALL, .left = first, .argument_count = 0};
    for (uint32_t i = first; i; i = json_part(p->path, require_operand(p, i))->next)
        call.argument_count++;
    p->path->is_extended = true;
    bool is_whole = slice_eq(name, SLICE("match"));
    if (call.argument_count == 2 && (is_whole || slice_eq(name, SLICE("search"))))
        return add_pair(p, is_whole ? PART_MATCH_WHOLE : PART_SEARCH, first, json_part(p->path, first)->next);
    call.function = json_function_named(name, call.argument_count);
    if (currents == p->currents) call.constant = ++p->path->constant_count;
    p->path->has_unknown_function |= call.function == NULL;
    return add(p, call);
}

/* `first` is the argument that stands before the name, or 0. */
static uint32_t parse_call(struct parser *p, uint32_t first, unsigned currents) {
    struct slice name = take_word(p);
    accept(p, "(");
    nest(p);
    for (uint32_t last = first, count = 0; p->error == NULL && !accept(p, ")"); count++) {
        if (count && !accept(p, ",")) fail(p, EXPECTED "',', ')'");
        uint32_t argument = parse_operand(p);
        *(last ? &json_part(p->path, last)->next : &first) = argument;
        last = argument;
    }
    p->nesting--;
    return add_call(p, name, first, currents);
}

static uint32_t parse_term(struct parser *p) {
    p->currents += peek(p) == '@';
    if (accept(p, "@")) return add(p, (struct json_part){PART_CURRENT, .left = parse_steps(p, false)});
    if (accept(p, "$")) return add(p, (struct json_part){PART_ROOT, .left = parse_steps(p, false)});
    if (!accept(p, "(")) return at_call(p, false) ? parse_call(p, 0, p->currents) : parse_literal(p);
    uint32_t inner = parse_conditions(p, PART_ANY);
    if (!accept(p, ")")) fail(p, EXPECTED "')'");
    return inner;
}

static uint32_t parse_factor(struct parser *p) {
    unsigned currents = p->currents;
    struct slice sign = {0};
    uint32_t part = p->first_term;
    p->first_term = 0;
    if (part == 0 && at_any(p, "+-")) {
        bool is_number =
            current(p) == '-' && p->at + 1 < p->text.len && is_digit((uint8_t)p->text.ptr[p->at + 1]);
        if (!is_number) sign = (struct slice){p->text.ptr + p->at++, 1};
    }
    if (part == 0) part = parse_term(p);
    if (accept(p, "~")) {
        part = add_call(p, SLICE("keys"), part, currents);
    } else {
        while (at_call(p, true) && accept(p, "."))
            part = parse_call(p, part, currents);
    }
    return sign.len ? add_call(p, sign, part, currents) : part;
}

static uint32_t parse_chain(struct parser *p, const char *signs, uint32_t (*parse)(struct parser *p)) {
    unsigned currents = p->currents;
    uint32_t left = parse(p);
    while (at_any(p, signs)) {
        struct slice sign = {p->text.ptr + p->at++, 1};
        left = add_call(p, sign, linked(p, left, parse(p)), currents);
    }
    return left;
}

static uint32_t parse_product(struct parser *p) {
    return parse_chain(p, "*/%", parse_factor);
}

static uint32_t parse_operand(struct parser *p) {
    return parse_chain(p, "+-", parse_product);
}

/* --- conditions --- */

static uint32_t parse_comparison(struct parser *p) {
    static const char *const operators[] = {
        [PART_GREATER_EQUAL] = ">=", [PART_GREATER] = ">",    [PART_LESS_EQUAL] = "<=", [PART_LESS] = "<",
        [PART_EQUAL] = "==",         [PART_NOT_EQUAL] = "!=", [PART_MATCHES] = "=~"};
    bool is_enclosed = peek(p) == '(';
    uint32_t left = parse_operand(p);
    for (enum json_part_kind kind = PART_GREATER_EQUAL; kind <= PART_MATCHES; kind++) {
        if (!accept(p, operators[kind])) continue;
        p->path->is_extended |= is_enclosed || peek(p) == '(';
        return add_pair(p, kind, left, parse_operand(p));
    }
    size_t start = p->at;
    struct json_part relation = {PART_RELATION, .function = json_relation_named(take_word(p)),
                                 .argument_count = 2};
    if (relation.function == NULL) {
        p->at = start;
        return left;
    }
    p->path->is_extended = true;
    relation.left = require_operand(p, left);
    unsigned currents = p->currents;
    linked(p, left, require_operand(p, parse_operand(p)));
    if (currents == p->currents) relation.lookup = ++p->path->constant_count;
    return add(p, relation);
}

static uint32_t parse_negation(struct parser *p) {
    if (!accept(p, "!")) return parse_comparison(p);
    p->path->is_extended = true;
    nest(p);
    uint32_t inner = parse_negation(p);
    p->nesting--;
    return add(p, (struct json_part){PART_NOT, .left = inner});
}

static uint32_t parse_conditions(struct parser *p, enum json_part_kind kind) {
    uint32_t first = 0, last = 0;
    nest(p);
    do {
        uint32_t condition = kind == PART_ANY ? parse_conditions(p, PART_ALL) : parse_negation(p);
        *(last ? &json_part(p->path, last)->next : &first) = condition;
        last = condition;
    } while (accept(p, kind == PART_ANY ? "||" : "&&"));
    p->nesting--;
    return first == last ? first : add(p, (struct json_part){kind, .left = first});
}

/* --- steps --- */

/* Begins behind the first colon. */
static uint32_t parse_slice(struct parser *p, int64_t start) {
    int64_t stop = at_number(p) ? parse_integer(p) : INT64_MAX;
    int64_t step = accept(p, ":") && at_number(p) ? parse_integer(p) : 1;
    if (step < 1) fail(p, EXPECTED "a positive step");
    return add(p, (struct json_part){PART_SLICE, .start = start, .stop = stop, .step = step});
}

static uint32_t parse_filter(struct parser *p) {
    unsigned currents = p->currents;
    uint32_t condition = parse_conditions(p, PART_ANY);
    p->currents = currents;
    return add(p, (struct json_part){PART_FILTER, .left = condition});
}

static uint32_t parse_selector(struct parser *p) {
    if (accept(p, "*")) return add(p, (struct json_part){.kind = PART_WILDCARD});
    if (accept(p, "?")) return parse_filter(p);
    if (accept(p, ":")) return parse_slice(p, 0);
    bool names = at_string(p);
    if (!names && !at_number(p))
        fail(p, EXPECTED "'<string>[,<string>,...]', '<number>[,<number>,...]', ['start:end:steps'], '*'");
    uint32_t first = 0, last = 0;
    do {
        struct json_part part = names ? (struct json_part){PART_NAME, .name = parse_string(p)}
                                      : (struct json_part){PART_INDEX, .start = parse_integer(p)};
        if (!names && first == 0 && accept(p, ":")) return parse_slice(p, part.start);
        uint32_t item = add(p, part);
        *(last ? &json_part(p->path, last)->right : &first) = item;
        last = item;
    } while (accept(p, ","));
    return first;
}

/* A step without its dots. */
static uint32_t parse_step(struct parser *p) {
    if (accept(p, "*")) return add(p, (struct json_part){.kind = PART_WILDCARD});
    if (accept(p, "[")) {
        uint32_t step = parse_selector(p);
        if (!accept(p, "]")) fail(p, EXPECTED "']'");
        return step;
    }
    size_t start = p->at;
    while (is_name_char(current(p)))
        p->at++;
    if (p->at > start && p->text.ptr[p->at - 1] == '~') {
        p->path->may_be_projection = true;
        p->at -= p->prefers_operators;
    }
    if (p->at == start) fail(p, EXPECTED "<string>, '*'");
    return add(p, (struct json_part){PART_NAME, .name = {p->text.ptr + start, p->at - start}});
}

static uint32_t parse_steps(struct parser *p, bool after_dot) {
    uint32_t first = 0, last = 0;
    unsigned nesting = p->nesting;
    if (!after_dot && current(p) != '.' && !at_operator(p)) /* the first step needs no dot */
        after_dot =
            peek(p) == '*' || (is_name_char(current(p)) && !(p->prefers_operators && current(p) == '~'));
    while (after_dot || !p->has_parentheses || !at_call(p, true)) {
        bool descends = !after_dot && accept(p, "..");
        if (!after_dot && !descends && !accept(p, ".") && peek(p) != '[') break;
        nest(p);
        uint32_t step = descends ? add(p, (struct json_part){.kind = PART_DESCENDANTS}) : parse_step(p);
        *(last ? &json_part(p->path, last)->next : &first) = step;
        last = step;
        after_dot = descends;
    }
    p->nesting = nesting;
    return first;
}

/* --- paths --- */

static bool at_root(const struct parser *p) {
    return current(p) == '$' &&
           (p->at + 1 == p->text.len || p->text.ptr[p->at + 1] == '.' || p->text.ptr[p->at + 1] == '[');
}

static bool at_legacy_path(struct parser *p) {
    return !at_root(p) && current(p) != '(' && !(is_letter(current(p)) && at_call(p, false));
}

bool json_path_is_legacy(struct slice text) {
    return at_legacy_path(&(struct parser){.text = text});
}

/* Whether a legacy path can also be read as a sign or a tilde beside the root. */
static bool at_operator_of_root(struct parser *p) {
    if (current(p) != '$' && current(p) != '-' && current(p) != '+') return false;
    bool has_sign = accept(p, "-") || accept(p, "+");
    bool is_operator = accept(p, "$~") || (has_sign && (current(p) == '(' || at_root(p)));
    p->at = 0;
    return is_operator;
}

static void parse_path(struct parser *p) {
    struct json_path *path = p->path;
    path->text = p->text;
    path->legacy = at_legacy_path(p);
    path->may_be_projection = path->legacy && at_operator_of_root(p);
    path->legacy &= !(path->may_be_projection && p->prefers_operators);
    p->has_parentheses = memchr(p->text.ptr, '(', p->text.len) != NULL;
    buf_reserve(&path->parts, 4 * sizeof(struct json_part));
    if (path->legacy || accept(p, "$")) {
        path->first = parse_steps(p, path->legacy && current(p) != '.');
        if (p->at == p->text.len) return;
        p->first_term = add(p, (struct json_part){PART_ROOT, .left = path->first});
    }
    uint32_t whole = require_operand(p, parse_operand(p));
    if (p->at < p->text.len) fail(p, EXPECTED "EOI, '..'");
    path->is_extended = true;
    path->projection = json_part(path, whole)->kind == PART_ROOT ? 0 : whole;
    path->first = path->projection ? 0 : json_part(path, whole)->left;
}

bool json_path_init_projection(struct json_path *path, struct slice text) {
    struct parser p = {path, text, .prefers_operators = true};
    *path = (struct json_path){0};
    parse_path(&p);
    if (p.error || path->projection == 0) json_path_deinit(path);
    return path->projection != 0;
}

bool json_path_init(struct json_path *path, struct slice text, bool is_strict, struct buf *error) {
    *path = (struct json_path){.legacy = text.len == 1 && text.ptr[0] == '.', .is_strict = is_strict};
    if (text.len == 1 && (text.ptr[0] == '$' || text.ptr[0] == '.')) return true;
    if (!json_is_utf8(text)) {
        buf_append_str(error, JSON_ERR_UTF8);
        return false;
    }
    struct parser p = {path, .text = text.len ? text : SLICE("")};
    parse_path(&p);
    if (path->may_be_projection && (p.error || path->is_extended)) {
        buf_deinit(&p.pattern_error);
        json_path_deinit(path);
        path->is_strict = is_strict;
        p = (struct parser){path, text, .prefers_operators = true};
        parse_path(&p);
        path->may_be_projection = false;
    }
    if (p.error == NULL) return true;
    bool lacks_dot = path->legacy && p.text.ptr[0] != '.';
    size_t position = p.error_at + path->legacy + lacks_dot; /* as if it began with $. */
    if (p.pattern_error.len)
        buf_printf(error, "ERR %s", p.error);
    else
        buf_printf(error, "Error occurred at position %zu, Error at position %zu: %s", position, position,
                   p.error);
    buf_deinit(&p.pattern_error);
    json_path_deinit(path);
    return false;
}

void json_path_deinit(struct json_path *path) {
    if (path->parts.ptr == NULL) return;
    for (uint32_t i = 1; i <= path->parts.len / sizeof(struct json_part); i++)
        if (has_pattern(json_part(path, i)->kind)) regex_destroy(&json_part(path, i)->regex);
    buf_deinit(&path->parts);
    buf_deinit(&path->literals);
    mem_free(path->unescaped);
    *path = (struct json_path){0};
}
