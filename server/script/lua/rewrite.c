/* Rewrites Lua source in one pass over its tokens (see rewrite.h).
 *
 *      tokens ─► a stack of open blocks and brackets ─► edits, in the order of the text ─► the new text
 *
 * Each scope on the stack describes the expression that is being read at its own level. Whether a construct
 * needs an edit at its start is only known at its end, so an empty edit is reserved and filled in later. */
#include "server/script/lua/rewrite.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/commands/lua_lexer.h"
#include <ctype.h>
#include <string.h>

#define SCOPES_MAX     208 /* LuaJIT rejects text that nests deeper than 200 */
#define LIST_ITEMS_MAX 50  /* arguments of the list helper; each takes one of a function's 250 registers */
/* A jump spans at most this many instructions. LuaJIT needs quadratic time to find out that a longer chain of
 * conditions does not compile. */
#define CHAIN_MAX 32767
#define GOTOS_MAX 4096 /* gotos and labels of a function; LuaJIT compares each with all others */

#define EDITS_MAX ((size_t)1 << 22) /* bounds the memory for a text that is made to need many */

#define NO_EDIT SIZE_MAX

struct edit {
    const char *at;
    const char *insert; /* NULL: unused */
    bool replaces;      /* the character at `at` is dropped */
    size_t earlier;     /* after a constant of a table: the edit after the constant before it */
};

struct expression {
    bool begun;
    bool has_operator;
    bool has_and_or;
    bool variable;   /* it is not made of literals only */
    bool logical;    /* it has a nil, a boolean, a comparison or a logical operator */
    bool never_nil;  /* its last operand is never nil */
    bool multiple;   /* its last operand is a call or `...` */
    bool one_result; /* it starts with a built-in that returns exactly one value */
    unsigned calls;
};

/* The items of a table constructor. */
struct items {
    unsigned count;
    bool last_may_be_nil, last_is_multiple;
    bool may_have_hole;
    bool has_logical_constant;
    bool unsuitable;      /* it has keys or is malformed, and is left as it is */
    size_t constant_edit; /* after the latest number or string */
    size_t comma_edit;    /* at a separator after the last item */
};

enum scope_kind { SCOPE_BLOCK, SCOPE_FUNCTION, SCOPE_PARAMETERS, SCOPE_BRACKETS, SCOPE_TABLE };

struct scope {
    enum scope_kind kind;
    struct scope *function; /* the innermost one, possibly itself; NULL at the top level */
    bool is_arguments;      /* brackets or a table that call the value before them */
    bool is_passed;         /* the scope is, or lies in, the arguments of a call that may run Lua code */
    struct expression expression;
    unsigned conditions, branches; /* `and` and `or` in the expression; `elseif` in the block */
    unsigned gotos;                /* and labels, of a function or the top level */
    size_t return_edit;            /* after the `return` whose expression is being read */
    size_t start_edit;             /* a table's brace, or the start of a vararg function's body */
    struct items items;
    bool has_parameters, uses_dots, passes_dots, names_arg; /* of a function */
};

struct rewriter {
    unsigned rules;
    struct lexer lexer;
    struct token previous;
    bool callable; /* the previous token ends an expression that can be called */
    bool in_label; /* the previous tokens are the colons of a label */
    struct edit *edits;
    size_t edit_count, edit_cap;
    struct scope *top, scopes[SCOPES_MAX];
};

static const char *end_of(struct token t) {
    return t.text.ptr + t.text.len;
}

/* --- edits --- */

static size_t add_edit(struct rewriter *r, const char *at, const char *insert, bool replaces) {
    if (r->edit_count == r->edit_cap) {
        r->edit_cap = r->edit_cap ? 2 * r->edit_cap : 16;
        r->edits = mem_realloc(r->edits, r->edit_cap * sizeof(*r->edits));
    }
    r->edits[r->edit_count] = (struct edit){at, insert, replaces, NO_EDIT};
    return r->edit_count++;
}

/* Ends the reservation of an edit and of those after it. Unused ones stay in the list if used ones follow. */
static void release_edits(struct rewriter *r, size_t *first) {
    while (r->edit_count > *first && r->edits[r->edit_count - 1].insert == NULL)
        r->edit_count--;
    *first = NO_EDIT;
}

static bool apply_edits(const struct rewriter *r, struct slice source, struct buf *out) {
    const char *copied = source.ptr;
    bool changed = false;
    for (size_t i = 0; i < r->edit_count; i++) {
        const struct edit *e = &r->edits[i];
        if (e->insert == NULL) continue;
        must(e->at >= copied);
        buf_append(out, copied, (size_t)(e->at - copied));
        buf_append_str(out, e->insert);
        copied = e->at + e->replaces;
        changed = true;
    }
    if (changed) buf_append(out, copied, (size_t)(source.ptr + source.len - copied));
    return changed;
}

/* --- expressions --- */

/* Whether `name`, with the tokens that follow it, is a built-in that returns exactly one value. */
static bool has_one_result(struct slice name, struct lexer ahead) {
    static const char *const builtins[][2] = {
        {"cjson", "encode"}, {"cjson", "decode"}, {"cmsgpack", "pack"}, {"struct", "pack"}};
    if (slice_eq(name, SLICE("redis")) || slice_eq(name, SLICE("error"))) return true;
    for (size_t i = 0; i < sizeof(builtins) / sizeof(builtins[0]); i++) {
        if (*name.ptr != *builtins[i][0] || !slice_eq(name, slice_of(builtins[i][0]))) continue;
        struct lexer l = ahead;
        if (lexer_next(&l).type == TOKEN_FIELD && slice_eq(lexer_next(&l).text, slice_of(builtins[i][1])))
            return true;
    }
    return false;
}

static void add_operand(struct expression *e, bool variable, bool never_nil) {
    e->begun = true;
    e->variable |= variable;
    e->never_nil = never_nil;
    e->multiple = false;
}

static void add_call(struct expression *e) {
    add_operand(e, true, false);
    e->multiple = true;
    if (++e->calls > 1) e->one_result = false;
}

/* --- returns --- */

/* Parentheses truncate a call's results to the first, and endless tail recursion must keep working without
 * using stack. So they are only added around what the script itself returns, since only the first value
 * becomes the reply, and around calls of built-ins that return one value. */
static void end_return(struct rewriter *r) {
    struct scope *s = r->top;
    const struct expression *e = &s->expression;
    if (s->return_edit != NO_EDIT && e->multiple && e->calls && !e->has_operator &&
        (s->function == NULL || e->one_result)) {
        r->edits[s->return_edit].insert = "(";
        add_edit(r, end_of(r->previous), ")", false);
    }
    release_edits(r, &s->return_edit);
}

/* --- table constructors ---
 *
 * `#` and unpack see the items after a nil only if the table has exactly one slot for each item. LuaJIT adds
 * a spare slot after multiple results, and also if an item is a constant. A number or string stops being a
 * constant when ` or nil` is appended, which costs next to nothing. The other cases need the list helper. */

static bool may_be_nil(const struct expression *e) {
    return e->has_and_or || (!e->has_operator && !e->never_nil);
}

static void end_item(struct rewriter *r) {
    const struct expression *e = &r->top->expression;
    struct items *items = &r->top->items;
    if (!e->begun) return;
    if (++items->count > LIST_ITEMS_MAX) items->unsuitable = true;
    items->may_have_hole |= items->last_may_be_nil;
    items->last_may_be_nil = may_be_nil(e);
    items->last_is_multiple = e->multiple && !e->has_operator && !e->one_result;
    items->comma_edit = NO_EDIT;
    if (e->variable || items->unsuitable) return;
    items->has_logical_constant |= e->logical;
    size_t edit = add_edit(r, end_of(r->previous), NULL, false);
    r->edits[edit].earlier = items->constant_edit;
    items->constant_edit = edit;
}

/* A semicolon becomes a comma, which means the same here and is also valid between arguments. */
static void separate_items(struct rewriter *r, struct token t) {
    struct items *items = &r->top->items;
    items->unsuitable |= (t.type != TOKEN_COMMA && t.type != TOKEN_SEMICOLON) || !r->top->expression.begun;
    end_item(r);
    if (!items->unsuitable)
        items->comma_edit = add_edit(r, t.text.ptr, t.type == TOKEN_COMMA ? NULL : ",", true);
}

/* Whether the next token would continue an expression in parentheses, which it cannot do after a brace. */
static bool suffix_follows(struct lexer ahead) {
    enum token_type type = lexer_next(&ahead).type;
    return type == TOKEN_OPEN || type == TOKEN_FIELD || type == TOKEN_QUOTED || type == TOKEN_LONG_STRING;
}

static void end_table(struct rewriter *r, struct token close) {
    struct scope *s = r->top;
    const struct items *items = &s->items;
    end_item(r);
    if (items->unsuitable || !slice_eq(close.text, SLICE("}"))) return;
    if (items->last_is_multiple || (items->may_have_hole && items->has_logical_constant)) {
        if (!s->is_arguments && suffix_follows(r->lexer)) return;
        r->edits[s->start_edit].insert = "(('')['" REWRITE_LIST_HELPER "'](";
        if (items->comma_edit != NO_EDIT) r->edits[items->comma_edit].insert = "";
        add_edit(r, close.text.ptr, "))", true);
    } else if (items->may_have_hole) {
        for (size_t edit = items->constant_edit; edit != NO_EDIT; edit = r->edits[edit].earlier)
            r->edits[edit].insert = " or nil";
    }
}

/* --- vararg functions --- */

#define TRY_FRESH_STACK "do local r=('')['" REWRITE_STACK_HELPER "']()if r then return r()end end "

/* As in Lua 5.1, `arg` is nil in a function that also uses `...`. */
static void end_function(struct rewriter *r) {
    struct scope *s = r->top, *outer = s[-1].function;
    if (s->passes_dots && s->start_edit != NO_EDIT && (r->rules & REWRITE_STACK))
        r->edits[s->start_edit].insert = s->names_arg ? TRY_FRESH_STACK "local arg " : TRY_FRESH_STACK;
    else if (!s->names_arg)
        release_edits(r, &s->start_edit);
    else if (s->start_edit != NO_EDIT)
        r->edits[s->start_edit].insert =
            s->uses_dots ? "local arg " : "local arg=('')['" REWRITE_ARG_HELPER "'](...)do end ";
    else if (outer)
        outer->names_arg = true;
}

/* --- scopes --- */

static void open_scope(struct rewriter *r, enum scope_kind kind) {
    struct scope *s = ++r->top;
    *s = (struct scope){.kind = kind, .return_edit = NO_EDIT, .start_edit = NO_EDIT};
    s->items = (struct items){.unsuitable = true, .constant_edit = NO_EDIT, .comma_edit = NO_EDIT};
    s->function = kind == SCOPE_FUNCTION ? s : s[-1].function;
    s->is_passed = kind != SCOPE_FUNCTION && s[-1].is_passed;
}

static void open_bracket(struct rewriter *r, struct token open) {
    struct scope *outer = r->top;
    char bracket = *open.text.ptr;
    if (outer->kind == SCOPE_FUNCTION && !outer->has_parameters) {
        outer->has_parameters = true;
        open_scope(r, SCOPE_PARAMETERS);
        return;
    }
    bool call = r->callable && bracket != '[';
    if (call)
        add_call(&outer->expression);
    else
        add_operand(&outer->expression, bracket != '(', bracket == '{');
    open_scope(r, bracket == '{' ? SCOPE_TABLE : SCOPE_BRACKETS);
    r->top->is_arguments = call;
    r->top->is_passed |= call && !outer->expression.one_result;
    if (bracket != '{' || !(r->rules & REWRITE_LISTS)) return;
    /* The parenthesis of a call may not start a line. */
    if (call && memchr(end_of(r->previous), '\n', (size_t)(open.text.ptr - end_of(r->previous)))) return;
    r->top->start_edit = add_edit(r, open.text.ptr, NULL, true);
    r->top->items.unsuitable = false;
}

/* An expression in parentheses is an operand of the one around it. */
static void end_parentheses(const struct scope *s, struct scope *outer) {
    outer->conditions += s->conditions;
    outer->expression.logical |= s->expression.logical;
    add_operand(&outer->expression, s->expression.variable, !may_be_nil(&s->expression));
}

/* Returns whether the token ends an expression that can be called. */
static bool close_scope(struct rewriter *r, struct token close) {
    struct scope *s = r->top;
    end_return(r);
    if (s == r->scopes) return false;
    switch (s->kind) {
    case SCOPE_BLOCK: break;
    case SCOPE_FUNCTION: end_function(r); break;
    case SCOPE_TABLE:
        end_table(r, close);
        release_edits(r, &s->start_edit);
        break;
    case SCOPE_PARAMETERS:
        if (r->previous.type == TOKEN_DOTS && (r->rules & REWRITE_ARG))
            s[-1].start_edit = add_edit(r, end_of(close), NULL, false);
        break;
    case SCOPE_BRACKETS:
        if (!s->is_arguments && slice_eq(close.text, SLICE(")"))) end_parentheses(s, s - 1);
        break;
    }
    r->top--;
    return s->kind == SCOPE_BRACKETS || s->is_arguments;
}

/* --- tokens --- */

/* The scope that counts the gotos and labels at this point. */
static struct scope *function_or_top_level(struct rewriter *r) {
    return r->top->function ? r->top->function : r->scopes;
}

static void take_name(struct rewriter *r, struct token name) {
    struct scope *s = r->top;
    if (!s->expression.begun) s->expression.one_result = has_one_result(name.text, r->lexer);
    add_operand(&s->expression, true, false);
    if (r->in_label || slice_eq(name.text, SLICE("goto"))) function_or_top_level(r)->gotos++;
    if (s->function && r->previous.type != TOKEN_FIELD && slice_eq(name.text, SLICE("arg")))
        s->function->names_arg = true;
}

/* Takes a token that ends the expression before it. */
static void take_separator(struct rewriter *r, struct token t) {
    struct scope *s = r->top;
    if (t.type == TOKEN_SEMICOLON || t.type == TOKEN_ELSE) end_return(r);
    release_edits(r, &s->return_edit);
    if (s->kind == SCOPE_TABLE) separate_items(r, t);
    s->expression = (struct expression){0};
    s->conditions = 0;
    s->branches += t.type == TOKEN_ELSE;
    if (t.type == TOKEN_RETURN && (r->rules & REWRITE_RETURNS) && s->kind != SCOPE_TABLE)
        s->return_edit = add_edit(r, end_of(t), NULL, false);
}

/* Returns whether the token ends an expression that can be called. */
static bool take_token(struct rewriter *r, struct token t) {
    struct scope *s = r->top;
    struct expression *e = &s->expression;
    switch (t.type) {
    case TOKEN_NAME: take_name(r, t); return true;
    case TOKEN_QUOTED:
    case TOKEN_LONG_STRING:
        if (r->callable)
            add_call(e);
        else
            add_operand(e, false, true);
        return r->callable;
    case TOKEN_NUMBER: add_operand(e, false, true); break;
    case TOKEN_BOOLEAN:
    case TOKEN_NIL:
        add_operand(e, false, t.type != TOKEN_NIL);
        e->logical = true;
        break;
    case TOKEN_DOTS:
        add_operand(e, true, false);
        e->multiple = true;
        if (s->function && s->kind != SCOPE_PARAMETERS) s->function->uses_dots = true;
        if (s->function && s->is_passed) s->function->passes_dots = true;
        break;
    case TOKEN_AND_OR:
        s->conditions++;
        e->has_operator = e->has_and_or = e->logical = true;
        break;
    case TOKEN_OPERATOR:
        e->begun = e->has_operator = true;
        e->logical |= strchr("n<>=~", *t.text.ptr) != NULL;
        break;
    case TOKEN_FIELD: break;
    case TOKEN_OPEN: open_bracket(r, t); break;
    case TOKEN_FUNCTION:
        add_operand(e, true, true);
        open_scope(r, SCOPE_FUNCTION);
        break;
    case TOKEN_BLOCK:
        take_separator(r, t);
        open_scope(r, SCOPE_BLOCK);
        break;
    case TOKEN_CLOSE:
    case TOKEN_BLOCK_END:
    case TOKEN_EOF: return close_scope(r, t);
    case TOKEN_COMMA:
    case TOKEN_SEMICOLON:
    case TOKEN_ASSIGN:
    case TOKEN_RETURN:
    case TOKEN_ELSE:
    case TOKEN_KEYWORD: take_separator(r, t); break;
    }
    return false;
}

/* Returns false if a control structure is too long. */
static bool take_all(struct rewriter *r) {
    do {
        struct token t = lexer_next(&r->lexer);
        r->callable = take_token(r, t);
        r->in_label = t.type == TOKEN_FIELD && r->previous.type == TOKEN_FIELD;
        r->previous = t;
        if (r->top->conditions > CHAIN_MAX || r->top->branches > CHAIN_MAX ||
            function_or_top_level(r)->gotos > GOTOS_MAX || r->edit_count > EDITS_MAX)
            return false;
    } while (r->previous.type != TOKEN_EOF && r->top < &r->scopes[SCOPES_MAX - 1]);
    return true;
}

enum rewrite_result rewrite_code(struct slice source, unsigned rules, struct buf *out) {
    struct rewriter rewriter, *r = &rewriter; /* each scope is initialised when it is opened */
    memset(r, 0, offsetof(struct rewriter, scopes));
    r->rules = rules;
    r->lexer = (struct lexer){source.ptr, source.ptr + source.len};
    r->top = r->scopes;
    *r->top = (struct scope){.kind = SCOPE_BLOCK, .return_edit = NO_EDIT, .start_edit = NO_EDIT};
    enum rewrite_result result = REWRITE_TOO_LONG;
    if (take_all(r)) result = apply_edits(r, source, out) ? REWRITE_CHANGED : REWRITE_UNCHANGED;
    mem_free(r->edits);
    return result;
}

/* --- escapes --- */

/* `at` follows a backslash. \z and \x41 are LuaJIT's. */
static bool is_known_escape(const char *at, const char *end) {
    if (*at == 'x') return end - at > 2 && isxdigit((unsigned char)at[1]) && isxdigit((unsigned char)at[2]);
    return *at && strchr("abfnrtvz\\\"'\n\r0123456789", *at);
}

bool rewrite_escapes(struct slice source, struct buf *out) {
    if (source.len == 0 || memchr(source.ptr, '\\', source.len) == NULL) return false;
    struct lexer lexer = {source.ptr, source.ptr + source.len};
    const char *copied = source.ptr;
    for (struct token t; (t = lexer_next(&lexer)).type != TOKEN_EOF;) {
        if (t.type != TOKEN_QUOTED) continue;
        for (const char *at = t.text.ptr, *end = end_of(t); end - at > 1; at++) {
            if (*at != '\\' || is_known_escape(++at, end)) continue;
            buf_append(out, copied, (size_t)(at - 1 - copied));
            copied = at;
        }
    }
    if (copied == source.ptr) return false;
    buf_append(out, copied, (size_t)(lexer.end - copied));
    return true;
}
