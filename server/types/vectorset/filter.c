/* An expression is parsed by precedence climbing into postfix terms, which run on a stack. The items of a
 * list follow its term. Booleans are the numbers 0 and 1, and any value can be used as a number. */
#include "server/types/vectorset/filter.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "server/types/json/parse.h"
#include <ctype.h>
#include <math.h>

enum kind {
    TERM_NULL,
    TERM_NUMBER,
    TERM_STRING,
    TERM_LIST,
    TERM_JSON_ARRAY,
    TERM_MEMBER,
    TERM_NOT,
    TERM_OR, /* the first binary operator */
    TERM_AND,
    TERM_EQUAL,
    TERM_UNEQUAL,
    TERM_LESS,
    TERM_AT_MOST,
    TERM_GREATER,
    TERM_AT_LEAST,
    TERM_IN,
    TERM_ADD,
    TERM_SUBTRACT,
    TERM_MULTIPLY,
    TERM_DIVIDE,
    TERM_REMAINDER,
    TERM_POWER,
};

struct term {
    enum kind kind;
    union {
        double number;
        struct slice text; /* of a string, or the name of a member */
        struct json_value array;
        struct {
            size_t first, count;
        } list;
    };
};

struct vectorset_filter {
    struct buf terms, json;
    char text[]; /* terminated; strings are unescaped in place */
};

static struct term *terms_of(const struct vectorset_filter *filter) {
    return (void *)filter->terms.ptr;
}

static size_t term_count(const struct vectorset_filter *filter) {
    return filter->terms.len / sizeof(struct term);
}

static struct term number_term(double number) {
    return (struct term){.kind = TERM_NUMBER, .number = number};
}

/* --- parsing --- */

#define PRECEDENCE_NOT 7

/* A word comes before those that it begins with. */
static const struct binary_operator {
    const char *word;
    enum kind kind;
    int precedence;
} binary_operators[] = {
    {"||", TERM_OR, 1},       {"or", TERM_OR, 1},      {"&&", TERM_AND, 2},     {"and", TERM_AND, 2},
    {"==", TERM_EQUAL, 3},    {"!=", TERM_UNEQUAL, 3}, {"<=", TERM_AT_MOST, 3}, {"<", TERM_LESS, 3},
    {">=", TERM_AT_LEAST, 3}, {">", TERM_GREATER, 3},  {"in", TERM_IN, 3},      {"+", TERM_ADD, 4},
    {"-", TERM_SUBTRACT, 4},  {"**", TERM_POWER, 6},   {"*", TERM_MULTIPLY, 5}, {"/", TERM_DIVIDE, 5},
    {"%", TERM_REMAINDER, 5}, {NULL, TERM_NULL, 0},
};

struct parser {
    struct vectorset_filter *filter;
    char *at;
};

/* Returns true, for chaining. */
static bool emit(struct parser *p, struct term term) {
    buf_append(&p->filter->terms, &term, sizeof(term));
    return true;
}

static bool comes_next(struct parser *p, const char *word) {
    while (isspace((unsigned char)*p->at))
        p->at++;
    return strncmp(p->at, word, strlen(word)) == 0;
}

static bool take(struct parser *p, const char *word) {
    if (!comes_next(p, word)) return false;
    p->at += strlen(word);
    return true;
}

static bool parse_string(struct parser *p) {
    static const char letters[] = "bfnrt", controls[] = "\b\f\n\r\t";
    char quote = p->at[-1], *start = p->at, *end = start;
    for (; *p->at != quote; p->at++) {
        bool is_escaped = *p->at == '\\';
        p->at += is_escaped;
        if (*p->at == 0) return false;
        const char *letter = is_escaped ? strchr(letters, *p->at) : NULL;
        *end++ = *(letter ? controls + (letter - letters) : p->at);
    }
    p->at++;
    return emit(p, (struct term){.kind = TERM_STRING, .text = {start, (size_t)(end - start)}});
}

static bool parse_literal(struct parser *p) {
    if (take(p, "\"") || take(p, "'")) return parse_string(p);
    if (take(p, "null")) return emit(p, (struct term){.kind = TERM_NULL});
    if (take(p, "true")) return emit(p, number_term(1));
    if (take(p, "false")) return emit(p, number_term(0));
    return isdigit((unsigned char)p->at[*p->at == '-']) && emit(p, number_term(strtod(p->at, &p->at)));
}

static bool parse_list(struct parser *p) {
    size_t list = term_count(p->filter);
    emit(p, (struct term){.kind = TERM_LIST, .list = {list + 1, 0}});
    while (!take(p, "]")) {
        if (!parse_literal(p) || !(take(p, ",") || comes_next(p, "]"))) return false;
        terms_of(p->filter)[list].list.count++;
    }
    return true;
}

static bool parse_member(struct parser *p) {
    const char *name = p->at;
    while (isalnum((unsigned char)*p->at) || *p->at == '_' || *p->at == '-')
        p->at++;
    return p->at > name &&
           emit(p, (struct term){.kind = TERM_MEMBER, .text = {name, (size_t)(p->at - name)}});
}

static bool parse_expression(struct parser *p, int precedence_min, int depth);

static bool parse_operand(struct parser *p, int depth) {
    if (take(p, "(")) return parse_expression(p, 1, depth + 1) && take(p, ")");
    if (take(p, "!") || take(p, "not"))
        return parse_expression(p, PRECEDENCE_NOT, depth + 1) && emit(p, (struct term){.kind = TERM_NOT});
    if (take(p, "[")) return parse_list(p);
    return take(p, ".") ? parse_member(p) : parse_literal(p);
}

/* Each level of depth leaves at most one value on the stack. */
static bool parse_expression(struct parser *p, int precedence_min, int depth) {
    if (depth == VECTORSET_FILTER_DEPTH_MAX || !parse_operand(p, depth)) return false;
    for (;;) {
        const struct binary_operator *op = binary_operators;
        while (op->word && !comes_next(p, op->word))
            op++;
        if (!op->word || op->precedence < precedence_min) return true;
        p->at += strlen(op->word);
        if (!parse_expression(p, op->precedence + (op->kind != TERM_POWER), depth + 1)) return false;
        emit(p, (struct term){.kind = op->kind});
    }
}

struct vectorset_filter *vectorset_filter_create(struct slice text, struct slice *near) {
    struct vectorset_filter *filter = mem_zalloc(sizeof(*filter) + text.len + 1);
    memcpy(filter->text, text.ptr, text.len);
    struct parser p = {filter, filter->text};
    bool is_valid = parse_expression(&p, 1, 0);
    size_t parsed = (size_t)(p.at - filter->text);
    if (is_valid && parsed == text.len) return filter;
    *near = parsed < text.len ? (struct slice){text.ptr + parsed, text.len - parsed} : text;
    vectorset_filter_destroy(&filter);
    return NULL;
}

void vectorset_filter_destroy(struct vectorset_filter **filter) {
    if (*filter == NULL) return;
    buf_deinit(&(*filter)->terms);
    buf_deinit(&(*filter)->json);
    mem_free(*filter);
    *filter = NULL;
}

/* --- evaluation --- */

/* False for an object. */
static bool from_json(struct json_value value, struct term *out) {
    switch (json_kind_of(value)) {
    case JSON_NULL: *out = (struct term){.kind = TERM_NULL}; return true;
    case JSON_BOOLEAN: *out = number_term(json_as_boolean(value)); return true;
    case JSON_INTEGER:
    case JSON_FLOAT: *out = number_term(json_as_double(value)); return true;
    case JSON_STRING: *out = (struct term){.kind = TERM_STRING, .text = json_as_string(value)}; return true;
    case JSON_ARRAY: *out = (struct term){.kind = TERM_JSON_ARRAY, .array = value}; return true;
    case JSON_OBJECT: break;
    }
    return false;
}

static double as_number(const struct term *value) {
    double number;
    if (value->kind == TERM_NUMBER) return value->number;
    return value->kind == TERM_STRING && num_parse_double(value->text.ptr, value->text.len, &number) ? number
                                                                                                     : 0;
}

static bool is_true(const struct term *value) {
    if (value->kind == TERM_NUMBER) return value->number != 0;
    return value->kind == TERM_STRING ? value->text.len > 0 : value->kind != TERM_NULL;
}

static bool are_equal(const struct term *a, const struct term *b) {
    if (a->kind == TERM_STRING && b->kind == TERM_STRING) return slice_eq(a->text, b->text);
    return (a->kind == TERM_NULL) == (b->kind == TERM_NULL) && as_number(a) == as_number(b);
}

static bool is_in(const struct vectorset_filter *filter, const struct term *part, const struct term *whole) {
    if (whole->kind == TERM_STRING)
        return part->kind == TERM_STRING &&
               memmem(whole->text.ptr, whole->text.len, part->text.ptr, part->text.len);
    for (size_t i = 0; whole->kind == TERM_LIST && i < whole->list.count; i++)
        if (are_equal(part, &terms_of(filter)[whole->list.first + i])) return true;
    if (whole->kind != TERM_JSON_ARRAY) return false;
    struct term item;
    for (struct json_iterator it = json_iterate(whole->array); json_next(&it);)
        if (from_json(it.value, &item) && are_equal(part, &item)) return true;
    return false;
}

static double apply(const struct vectorset_filter *filter, enum kind kind, const struct term *a,
                    const struct term *b) {
    switch (kind) {
    case TERM_OR: return is_true(a) || is_true(b);
    case TERM_AND: return is_true(a) && is_true(b);
    case TERM_EQUAL: return are_equal(a, b);
    case TERM_UNEQUAL: return !are_equal(a, b);
    case TERM_IN: return is_in(filter, a, b);
    case TERM_LESS: return as_number(a) < as_number(b);
    case TERM_AT_MOST: return as_number(a) <= as_number(b);
    case TERM_GREATER: return as_number(a) > as_number(b);
    case TERM_AT_LEAST: return as_number(a) >= as_number(b);
    case TERM_ADD: return as_number(a) + as_number(b);
    case TERM_SUBTRACT: return as_number(a) - as_number(b);
    case TERM_MULTIPLY: return as_number(a) * as_number(b);
    case TERM_DIVIDE: return as_number(a) / as_number(b);
    case TERM_REMAINDER: return fmod(as_number(a), as_number(b));
    case TERM_POWER: return pow(as_number(a), as_number(b));
    default: panic("term %d is no binary operator", kind);
    }
}

bool vectorset_filter_matches(struct vectorset_filter *filter, struct slice attributes) {
    struct json_value object, member;
    if (!json_parse_flat(attributes, &filter->json, &object) || json_kind_of(object) != JSON_OBJECT)
        return false;
    struct term stack[VECTORSET_FILTER_DEPTH_MAX];
    size_t count = 0;
    for (size_t i = 0; i < term_count(filter); i++) {
        const struct term *term = &terms_of(filter)[i];
        if (term->kind >= TERM_OR) {
            must(count >= 2);
            count--;
            stack[count - 1] = number_term(apply(filter, term->kind, &stack[count - 1], &stack[count]));
        } else if (term->kind == TERM_NOT) {
            must(count >= 1);
            stack[count - 1] = number_term(!is_true(&stack[count - 1]));
        } else if (term->kind == TERM_MEMBER) {
            if (!json_member(object, term->text, &member) || !from_json(member, &stack[count++]))
                return false;
        } else {
            stack[count++] = *term;
            if (term->kind == TERM_LIST) i += term->list.count;
        }
    }
    must(count == 1);
    return is_true(&stack[0]);
}
