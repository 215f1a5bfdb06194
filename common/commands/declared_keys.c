/* The proof has three parts, all on the level of tokens:
 *
 *      1. KEYS is only read: as #KEYS, or as KEYS[…] where no assignment can be meant.
 *      2. Commands are only run as redis.call('NAME', …), and nothing can reach `redis` by another name.
 *      3. Each of their keys is KEYS[…], or a name that is bound only by `local name = KEYS[…]`.
 *
 * Nothing can be assigned or declared inside brackets, unless a function is there or they hold its
 * parameters.
 */
#include "common/commands/declared_keys.h"
#include "commands/command_ids.h"
#include "common/base/buf.h"
#include "common/commands/across.h"
#include "common/commands/lua_lexer.h"

#define TOKENS_MAX 4096 /* the proof takes quadratic time */
#define PADDING    8    /* of TOKEN_EOF at both ends, so that looking around needs no checks */

struct item {
    struct token token;
    bool is_bracketed; /* it is part of an expression */
    int closing;       /* of TOKEN_OPEN: the distance to its partner */
};

static bool is(const struct item *at, enum token_type type, const char *text) {
    return at->token.type == type && slice_eq(at->token.text, slice_of(text));
}

/* Returns what follows KEYS[…], or NULL if that is not here. */
static const struct item *skip_declared_key(const struct item *at) {
    return is(at, TOKEN_NAME, "KEYS") && is(at + 1, TOKEN_OPEN, "[") ? at + 2 + at[1].closing : NULL;
}

static bool ends_statement(const struct item *at) {
    enum token_type type = at->token.type;
    return type == TOKEN_NAME || type == TOKEN_SEMICOLON || type == TOKEN_RETURN || type == TOKEN_BLOCK ||
           type == TOKEN_KEYWORD;
}

static bool is_key_alias(const struct item *first, struct slice name) {
    bool is_bound = false;
    for (const struct item *at = first; at->token.type != TOKEN_EOF; at++) {
        if (at->token.type != TOKEN_NAME || !slice_eq(at->token.text, name)) continue;
        if (at->is_bracketed && is_bound) continue;
        const struct item *next = skip_declared_key(at + 2);
        is_bound = slice_eq(at[-1].token.text, SLICE("local")) && at[1].token.type == TOKEN_ASSIGN && next &&
                   ends_statement(next);
        if (!is_bound) return false;
    }
    return is_bound;
}

/* How many arguments are keys, from the first on: INT32_MAX for all, or -1 if the command needs a trial. */
static int count_keys(const struct command_spec *spec) {
    if (spec == NULL || spec->sub_count || spec->across->has_patterns || spec->across->database_at) return -1;
    if (command_follows_links(spec)) return -1;
    if (spec->id == CMD_TIME || spec->id == CMD_PUBLISH) return 0;
    if (spec->first_key != 1 || spec->key_step != 1 || spec->last_key < -1 || spec->across->refused ||
        (spec->flags & COMMAND_MOVABLEKEYS) || command_has_slot_without_key(spec))
        return -1;
    return spec->last_key == -1 ? INT32_MAX : spec->last_key;
}

/* `at` follows "redis.call". */
static bool call_is_proven(const struct item *first, const struct item *at) {
    struct slice quoted = at[1].token.text;
    if (!is(at, TOKEN_OPEN, "(") || at[1].token.type != TOKEN_QUOTED) return false;
    int keys = count_keys(command_lookup(quoted.ptr + 1, quoted.len - 2));
    for (at += 2; keys > 0 && at->token.type == TOKEN_COMMA; keys--) {
        const struct item *next = skip_declared_key(++at);
        if (next == NULL && (at->token.type != TOKEN_NAME || !is_key_alias(first, at->token.text)))
            return false;
        at = next ? next : at + 1;
    }
    return keys >= 0 && (at->token.type == TOKEN_COMMA || at->token.type == TOKEN_CLOSE);
}

static bool name_is_proven(const struct item *first, const struct item *at) {
    static const char *const reach_globals[] = {"_G", "getfenv", "setfenv", "load", "loadstring"};
    for (size_t i = 0; i < sizeof(reach_globals) / sizeof(*reach_globals); i++)
        if (is(at, TOKEN_NAME, reach_globals[i])) return false;
    if (is(at, TOKEN_NAME, "KEYS")) {
        const struct item *next = skip_declared_key(at);
        if (next == NULL) return slice_eq(at[-1].token.text, SLICE("#"));
        return at->is_bracketed || (next->token.type != TOKEN_ASSIGN && next->token.type != TOKEN_COMMA);
    }
    if (!is(at, TOKEN_NAME, "redis") && !is(at, TOKEN_NAME, "server")) return true;
    if (!is(at + 1, TOKEN_FIELD, ".")) return false;
    return (!is(at + 2, TOKEN_NAME, "call") && !is(at + 2, TOKEN_NAME, "pcall")) ||
           call_is_proven(first, at + 3);
}

/* Returns false if a function is inside brackets. */
static bool match_brackets(struct item *first) {
    int depth = 0;
    bool in_heading = false; /* from `function` to the end of its parameters */
    for (struct item *at = first; at->token.type != TOKEN_EOF; at++) {
        if (at->token.type == TOKEN_FUNCTION && depth) return false;
        in_heading |= at->token.type == TOKEN_FUNCTION;
        at->is_bracketed = depth && !in_heading;
        depth += at->token.type == TOKEN_OPEN;
        if (at->token.type != TOKEN_CLOSE) continue;
        if (depth-- == 0) return false;
        in_heading = false;
        struct item *open = at;
        while (open->token.type != TOKEN_OPEN || open->closing)
            open--;
        open->closing = (int)(at - open);
    }
    return depth == 0;
}

bool script_uses_only_declared_keys(struct slice text) {
    const struct item end = {.token = {TOKEN_EOF, SLICE("")}};
    struct lexer lexer = {text.ptr, text.ptr + text.len};
    struct buf items = {0};
    int count = 0;
    for (int i = 0; i < PADDING; i++)
        buf_append(&items, &end, sizeof(end));
    for (struct token t; count < TOKENS_MAX && (t = lexer_next(&lexer)).type != TOKEN_EOF; count++)
        buf_append(&items, &(struct item){.token = t}, sizeof(struct item));
    for (int i = 0; i < PADDING; i++)
        buf_append(&items, &end, sizeof(end));
    struct item *first = (struct item *)(void *)items.ptr + PADDING;
    bool is_proven = count < TOKENS_MAX && match_brackets(first);
    for (int i = 0; i < count && is_proven; i++)
        is_proven = first[i].token.type != TOKEN_NAME || name_is_proven(first, first + i);
    buf_deinit(&items);
    return is_proven;
}
