/* Parses an expression into a tree by precedence climbing, and evaluates the tree.
 * From the weakest:  ||   &&   !   == != < <= > >=   + -   * / %   ^ (from the right)   a sign */
#include "common/search/expr.h"
#include "common/base/num.h"
#include "common/search/functions.h"
#include <ctype.h>
#include <math.h>

#define READ_BYTES_MAX ((size_t)32 << 20)

enum operation {
    OP_LITERAL,
    OP_PROPERTY,
    OP_CALL,
    OP_NOT,
    OP_OR,
    OP_AND,
    OP_EQUAL,
    OP_UNEQUAL,
    OP_AT_MOST,
    OP_AT_LEAST,
    OP_LESS,
    OP_GREATER,
    OP_ADD,
    OP_SUBTRACT,
    OP_MULTIPLY,
    OP_DIVIDE,
    OP_REMAINDER,
    OP_POWER,
};

enum precedence { BINDS_OR, BINDS_AND, BINDS_COMPARISON, BINDS_SUM, BINDS_PRODUCT, BINDS_POWER, BINDS_SIGN };

static const struct infix {
    const char *symbol;
    enum operation operation;
    enum precedence precedence;
} infixes[] = {
    {"||", OP_OR, BINDS_OR},
    {"&&", OP_AND, BINDS_AND},
    {"==", OP_EQUAL, BINDS_COMPARISON},
    {"!=", OP_UNEQUAL, BINDS_COMPARISON},
    {"<=", OP_AT_MOST, BINDS_COMPARISON},
    {">=", OP_AT_LEAST, BINDS_COMPARISON},
    {"<", OP_LESS, BINDS_COMPARISON},
    {">", OP_GREATER, BINDS_COMPARISON},
    {"+", OP_ADD, BINDS_SUM},
    {"-", OP_SUBTRACT, BINDS_SUM},
    {"*", OP_MULTIPLY, BINDS_PRODUCT},
    {"/", OP_DIVIDE, BINDS_PRODUCT},
    {"%", OP_REMAINDER, BINDS_PRODUCT},
    {"^", OP_POWER, BINDS_POWER},
};

struct search_expr_node {
    enum operation operation;
    unsigned operand_count;
    struct search_expr_node *operands;
    union {
        struct search_value literal;
        uint32_t property;
        const struct search_function *function;
    };
};

/* --- parsing --- */

struct parser {
    struct search_arena *arena;
    struct search_expr *expr;
    const char *start, *at, *end; /* a zero byte is at `end` */
    unsigned terms, depth;
    struct buf *error;
};

static bool parse_above(struct parser *p, enum precedence weakest, struct search_expr_node *node);

static bool syntax_error(struct parser *p) {
    return search_refuse(p->error, "Syntax error at offset %td near '%.20s'", p->at - p->start, p->at);
}

static void skip_spaces(struct parser *p) {
    while (isspace((uint8_t)*p->at))
        p->at++;
}

static bool take(struct parser *p, char symbol) {
    skip_spaces(p);
    if (*p->at != symbol) return false;
    p->at++;
    return true;
}

static struct search_expr_node *add_operand(struct parser *p, struct search_expr_node *node) {
    return SEARCH_APPEND(p->arena, node->operands, node->operand_count);
}

static bool is_escape(const char *at) {
    return at[0] == '\\' && (ispunct((uint8_t)at[1]) || isspace((uint8_t)at[1]));
}

static bool is_name_byte(char byte) {
    return isalnum((uint8_t)byte) || byte == '_' || (uint8_t)byte >= 0x80;
}

/* The text from `from` to the parser's position, without its escapes. */
static struct slice unescape(struct parser *p, const char *from) {
    char *text = search_arena_zalloc(p->arena, (size_t)(p->at - from) + 1);
    size_t len = 0;
    while (from < p->at) {
        from += is_escape(from);
        text[len++] = *from++;
    }
    return (struct slice){text, len};
}

static void set_property(struct parser *p, struct search_expr_node *node, struct slice name) {
    struct search_expr *expr = p->expr;
    uint32_t index = 0;
    while (index < expr->property_count && !slice_eq(expr->properties[index], name))
        index++;
    if (index == expr->property_count)
        *SEARCH_APPEND(p->arena, expr->properties, expr->property_count) = name;
    *node = (struct search_expr_node){OP_PROPERTY, .property = index};
}

static bool parse_property(struct parser *p, struct search_expr_node *node) {
    const char *from = p->at;
    while (is_name_byte(*p->at) || is_escape(p->at))
        p->at += 1 + is_escape(p->at);
    if (p->at == from) return syntax_error(p);
    set_property(p, node, unescape(p, from));
    return true;
}

static bool parse_string(struct parser *p, struct search_expr_node *node) {
    char quote = *p->at++;
    const char *from = p->at;
    while (p->at < p->end && *p->at != quote)
        p->at += 1 + is_escape(p->at);
    if (p->at == p->end) return syntax_error(p);
    node->literal = search_value_string(unescape(p, from));
    p->at++;
    return true;
}

static bool parse_number(struct parser *p, struct search_expr_node *node) {
    const char *end = p->at + strspn(p->at, "0123456789.");
    if (*end == 'e' || *end == 'E') {
        end += 1 + (end[1] == '+' || end[1] == '-');
        end += strspn(end, "0123456789");
    }
    double number;
    bool in_range;
    if (!num_parse_strtod(p->at, (size_t)(end - p->at), &number, &in_range)) return syntax_error(p);
    node->literal = search_value_number(number);
    if (search_number_is_coarse(number))
        search_value_to_exact(search_value_string((struct slice){p->at, (size_t)(end - p->at)}),
                              &node->literal);
    p->at = end;
    return true;
}

static bool parse_call(struct parser *p, struct slice name, struct search_expr_node *node) {
    const struct search_function *function = search_function_find(name);
    if (!function) return search_refuse(p->error, "Unknown function name '%.*s'", SEARCH_QUOTED(name));
    *node = (struct search_expr_node){OP_CALL, .function = function};
    if (!take(p, ')')) {
        do {
            if (!parse_above(p, BINDS_OR, add_operand(p, node))) return false;
        } while (take(p, ','));
        if (!take(p, ')')) return syntax_error(p);
    }
    unsigned count = node->operand_count, min = function->args_min, max = function->args_max;
    if (min == max && count != min)
        return search_refuse(p->error, "Function '%s' expects %u arguments, but got %u", function->name, min,
                             count);
    if (count < min || count > max)
        return search_refuse(p->error, "Function '%s' expects between %u and %u arguments, but got %u",
                             function->name, min, max, count);
    if (function->form == SEARCH_FORM_MATCHED_TERMS)
        set_property(p, add_operand(p, node), SLICE(SEARCH_MATCHED_TERMS));
    return true;
}

static bool parse_symbol(struct parser *p, struct search_expr_node *node) {
    const char *from = p->at;
    while (is_name_byte(*p->at))
        p->at++;
    struct slice name = {from, (size_t)(p->at - from)};
    if (take(p, '(')) return parse_call(p, name, node);
    if (slice_eq(name, SLICE("NULL")))
        node->literal = SEARCH_NULL;
    else if (slice_is(name, "inf"))
        node->literal = search_value_number(INFINITY);
    else
        return search_refuse(p->error, "Unknown symbol '%.*s'", SEARCH_QUOTED(name));
    return true;
}

/* `node` is zeroed, which makes it a literal. */
static bool parse_operand(struct parser *p, struct search_expr_node *node) {
    if (take(p, '(')) return parse_above(p, BINDS_OR, node) && (take(p, ')') || syntax_error(p));
    if (take(p, '@')) return parse_property(p, node);
    if (take(p, '!')) {
        node->operation = OP_NOT;
        return parse_above(p, BINDS_COMPARISON, add_operand(p, node));
    }
    if (take(p, '-') || take(p, '+')) {
        node->operation = OP_MULTIPLY;
        add_operand(p, node)->literal = search_value_number(p->at[-1] == '-' ? -1 : 1);
        return parse_above(p, BINDS_SIGN, add_operand(p, node));
    }
    if (*p->at == '"' || *p->at == '\'') return parse_string(p, node);
    if (isdigit((uint8_t)*p->at) || *p->at == '.') return parse_number(p, node);
    return isalpha((uint8_t)*p->at) ? parse_symbol(p, node) : syntax_error(p);
}

static const struct infix *peek_infix(struct parser *p) {
    skip_spaces(p);
    for (size_t i = 0; i < sizeof(infixes) / sizeof(*infixes); i++)
        if (strncmp(p->at, infixes[i].symbol, strlen(infixes[i].symbol)) == 0) return &infixes[i];
    return NULL;
}

/* Parses operands that are joined by operators of at least the precedence `weakest`. */
static bool parse_above(struct parser *p, enum precedence weakest, struct search_expr_node *node) {
    if (++p->depth > SEARCH_EXPR_DEPTH_MAX || ++p->terms > SEARCH_EXPR_TERMS_MAX)
        return search_refuse(p->error, "Expression exceeds the limit of %d terms or %d levels",
                             SEARCH_EXPR_TERMS_MAX, SEARCH_EXPR_DEPTH_MAX);
    if (!parse_operand(p, node)) return false;
    for (const struct infix *infix; (infix = peek_infix(p)) && infix->precedence >= weakest;) {
        p->at += strlen(infix->symbol);
        struct search_expr_node left = *node;
        *node = (struct search_expr_node){.operation = infix->operation};
        *add_operand(p, node) = left;
        if (!parse_above(p, infix->precedence + (infix->operation != OP_POWER), add_operand(p, node)))
            return false;
    }
    p->depth--;
    return true;
}

struct search_expr *search_expr_parse(struct search_arena *arena, struct slice text, struct buf *error) {
    if (text.len > SEARCH_EXPR_BYTES_MAX) {
        search_refuse(error, "Expression exceeds the limit of %d bytes", SEARCH_EXPR_BYTES_MAX);
        return NULL;
    }
    text = search_arena_copy(arena, text);
    struct search_expr *expr = search_arena_zalloc(arena, sizeof(*expr));
    expr->root = search_arena_zalloc(arena, sizeof(*expr->root));
    struct parser p = {arena, expr, text.ptr, text.ptr, text.ptr + text.len, .error = error};
    return parse_above(&p, BINDS_OR, expr->root) && (p.at == p.end || syntax_error(&p)) ? expr : NULL;
}

/* --- evaluation --- */

struct evaluation {
    const struct search_expr *expr;
    const struct search_value *properties;
    struct search_arena *scratch;
    struct buf *error;
    size_t read_bytes; /* bounds the time for one row, in which a query cannot yield */
    bool is_index_filter;
};

static bool evaluate(struct evaluation *e, const struct search_expr_node *node, struct search_value *result);

static bool give(struct search_value *result, double number) {
    *result = search_value_number(number);
    return true;
}

/* In an index's filter, an operand of a comparison, && or || may be missing. Elsewhere that is an error. */
static bool evaluate_operand(struct evaluation *e, const struct search_expr_node *node,
                             struct search_value *result) {
    if (!e->is_index_filter) return evaluate(e, node, result);
    while (node->operation == OP_CALL && node->function->form == SEARCH_FORM_CASE) {
        if (!evaluate_operand(e, &node->operands[0], result)) return false;
        if (result->kind == SEARCH_VALUE_MISSING) return true;
        node = &node->operands[search_value_is_true(*result) ? 1 : 2];
    }
    *result = SEARCH_MISSING;
    return (node->operation == OP_PROPERTY && e->properties[node->property].kind == SEARCH_VALUE_MISSING) ||
           evaluate(e, node, result);
}

static bool evaluate_call(struct evaluation *e, const struct search_expr_node *node,
                          struct search_value *result) {
    if (node->function->form == SEARCH_FORM_CASE)
        return evaluate(e, &node->operands[0], result) &&
               evaluate(e, &node->operands[search_value_is_true(*result) ? 1 : 2], result);
    struct search_value *args = search_arena_alloc(e->scratch, node->operand_count * sizeof(*args));
    for (unsigned i = 0; i < node->operand_count; i++) {
        const struct search_expr_node *operand = &node->operands[i];
        if (node->function->form != SEARCH_FORM_PLAIN && operand->operation == OP_PROPERTY)
            args[i] = e->properties[operand->property]; /* may be missing */
        else if (!evaluate(e, operand, &args[i]))
            return false;
    }
    struct search_call call = {node->function, args, node->operand_count, e->scratch, .error = e->error};
    if (!search_function_call(&call)) return false;
    *result = call.result;
    return true;
}

/* Beside a number, a string is compared as a number. As in RediSearch, NaN equals every number. */
static bool compare(struct evaluation *e, enum operation operation, struct search_value a,
                    struct search_value b, struct search_value *result) {
    int order;
    struct search_value x, y;
    if (search_value_is_absent(a) || search_value_is_absent(b) ||
        (a.kind != SEARCH_VALUE_NUMBER && b.kind != SEARCH_VALUE_NUMBER)) {
        order = search_value_order(a, b);
    } else if (search_value_to_exact(a, &x) && search_value_to_exact(b, &y)) {
        order = isunordered(x.number, y.number) ? 0 : search_value_order(x, y);
    } else if (operation == OP_EQUAL || operation == OP_UNEQUAL) {
        order = 1;
    } else {
        struct search_value other = a.kind == SEARCH_VALUE_NUMBER ? b : a;
        struct slice text = other.kind == SEARCH_VALUE_STRING ? search_value_slice(other) : SLICE("(null)");
        return search_refuse(e->error, "Error converting string '%.*s' to number", SEARCH_QUOTED(text));
    }
    switch (operation) {
    case OP_EQUAL: return give(result, order == 0);
    case OP_UNEQUAL: return give(result, order != 0);
    case OP_AT_MOST: return give(result, order <= 0);
    case OP_AT_LEAST: return give(result, order >= 0);
    case OP_LESS: return give(result, order < 0);
    default: return give(result, order > 0);
    }
}

/* False: these are no integers, or the operation does not give one. */
static bool calculate_exactly(enum operation operation, struct search_value a, struct search_value b,
                              struct search_value *result) {
    __int128 x, y, z;
    if (!search_value_to_integer(a, &x) || !search_value_to_integer(b, &y)) return false;
    if (operation == OP_ADD)
        z = x + y;
    else if (operation == OP_SUBTRACT)
        z = x - y;
    else if (operation == OP_MULTIPLY && fabs((double)x * (double)y) <= 0x1p64)
        z = x * y;
    else if (operation == OP_REMAINDER && y)
        z = x % y;
    else
        return false;
    *result = search_value_integer(z);
    return true;
}

static bool calculate(struct evaluation *e, enum operation operation, struct search_value a,
                      struct search_value b, struct search_value *result) {
    double x, y;
    if (!search_value_to_number(a, &x) || !search_value_to_number(b, &y))
        return search_refuse(e->error, "Could not convert value to a number");
    double bound = operation == OP_MULTIPLY ? fabs(x * y) : fabs(x) + fabs(y);
    if (bound >= 0x1p53 && calculate_exactly(operation, a, b, result)) return true;
    switch (operation) {
    case OP_ADD: return give(result, x + y);
    case OP_SUBTRACT: return give(result, x - y);
    case OP_MULTIPLY: return give(result, x * y);
    case OP_DIVIDE: return give(result, x / y);
    case OP_REMAINDER: return give(result, fmod(x, y));
    default: return give(result, pow(x, y));
    }
}

static bool evaluate(struct evaluation *e, const struct search_expr_node *node, struct search_value *result) {
    struct search_value left = SEARCH_NULL, right = SEARCH_NULL;
    switch (node->operation) {
    case OP_LITERAL: *result = node->literal; return true;
    case OP_PROPERTY:
        *result = e->properties[node->property];
        e->read_bytes += search_value_size(*result);
        if (e->read_bytes > READ_BYTES_MAX)
            return search_refuse(e->error, "Expression reads more than its limit of %zu MB in one row",
                                 READ_BYTES_MAX >> 20);
        return result->kind != SEARCH_VALUE_MISSING ||
               search_refuse(e->error,
                             "Could not find the value for a parameter name: a row lacks the property. Use "
                             "exists() to test for %.*s",
                             SEARCH_QUOTED(e->expr->properties[node->property]));
    case OP_CALL: return evaluate_call(e, node, result);
    case OP_NOT: return evaluate(e, &node->operands[0], &left) && give(result, !search_value_is_true(left));
    case OP_OR:
    case OP_AND:
        if (!evaluate_operand(e, &node->operands[0], &left)) return false;
        if (search_value_is_true(left) == (node->operation == OP_OR))
            return give(result, node->operation == OP_OR);
        return evaluate_operand(e, &node->operands[1], &right) && give(result, search_value_is_true(right));
    default:
        if (node->operation >= OP_ADD)
            return evaluate(e, &node->operands[0], &left) && evaluate(e, &node->operands[1], &right) &&
                   calculate(e, node->operation, left, right, result);
        for (int i = 0; i < 2; i++) {
            struct search_value *value = i ? &right : &left;
            if (!evaluate_operand(e, &node->operands[i], value)) return false;
            if (e->is_index_filter && value->kind == SEARCH_VALUE_MISSING) return give(result, 0);
        }
        return compare(e, node->operation, left, right, result);
    }
}

bool search_expr_evaluate(const struct search_expr *expr, const struct search_value *properties,
                          struct search_arena *scratch, struct search_value *result, struct buf *error) {
    return evaluate(&(struct evaluation){expr, properties, scratch, .error = error}, expr->root, result);
}

bool search_expr_admits(const struct search_expr *expr, const struct search_value *properties,
                        struct search_arena *scratch, struct buf *error) {
    struct evaluation e = {expr, properties, scratch, error, .is_index_filter = true};
    struct search_value result;
    return evaluate(&e, expr->root, &result) && search_value_is_true(result);
}
