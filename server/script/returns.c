/* Rewrites tail calls in a script's source (see returns.h).
 *
 * Parentheses truncate a call's results to the first, and endless tail recursion must keep working without
 * using stack. So they are only added in two cases:
 *
 *      - around what the script itself returns, since only the first value becomes the reply;
 *      - inside functions, around calls of built-ins that return exactly one value.
 *
 * A tokenizer is enough for this. A return is the last statement of its block, so its expressions end at the
 * keyword that ends the block, or at a semicolon. */
#include "server/script/returns.h"
#include <ctype.h>

enum token { TOKEN_END, TOKEN_WORD, TOKEN_STRING, TOKEN_OTHER };

struct scan {
    const char *at, *end;
    const char *from; /* the token */
    size_t len;
};

/* Returns the position after the `]==]` of a long bracket that starts at `at`, or NULL if there is none. */
static const char *long_bracket(const char *at, const char *end) {
    const char *p = at + 1;
    while (p < end && *p == '=')
        p++;
    if (p >= end || *p != '[') return NULL;
    size_t level = (size_t)(p - at - 1);
    for (p++; p < end; p++) {
        if (*p != ']') continue;
        size_t same = 0;
        while (p + 1 + same < end && p[1 + same] == '=')
            same++;
        if (same == level && p + 1 + same < end && p[1 + same] == ']') return p + 2 + same;
    }
    return end;
}

static const char *quoted(const char *at, const char *end) {
    char quote = *at++;
    while (at < end && *at != quote && *at != '\n')
        at += *at == '\\' ? 2 : 1;
    return at < end ? at + 1 : end;
}

static bool in_word(char c) {
    return isalnum((unsigned char)c) || c == '_' || (unsigned char)c >= 0x80;
}

static enum token next(struct scan *s) {
    const char *at = s->at, *end = s->end, *ahead;
    for (;;) {
        while (at < end && isspace((unsigned char)*at))
            at++;
        if (end - at < 2 || at[0] != '-' || at[1] != '-') break;
        at += 2;
        ahead = at < end && *at == '[' ? long_bracket(at, end) : NULL;
        if (ahead == NULL) ahead = memchr(at, '\n', (size_t)(end - at));
        at = ahead ? ahead : end;
    }
    enum token type = TOKEN_OTHER;
    s->from = at;
    if (at == end) {
        type = TOKEN_END;
    } else if (in_word(*at)) {
        type = TOKEN_WORD;
        while (at < end && (in_word(*at) || (isdigit((unsigned char)*s->from) && *at == '.')))
            at++;
    } else if (*at == '"' || *at == '\'') {
        type = TOKEN_STRING;
        at = quoted(at, end);
    } else if (*at == '[' && (ahead = long_bracket(at, end)) != NULL) {
        type = TOKEN_STRING;
        at = ahead;
    } else {
        at++;
    }
    s->at = at;
    s->len = (size_t)(at - s->from);
    return type;
}

static bool is(const struct scan *s, const char *word) {
    return s->len == strlen(word) && memcmp(s->from, word, s->len) == 0;
}

/* Whether a block begins or ends here: 1, -1, or 0. */
static int nesting(const struct scan *s, enum token type) {
    if (type == TOKEN_OTHER)
        return is(s, "(") || is(s, "{") || is(s, "[") ? 1 : is(s, ")") || is(s, "}") || is(s, "]") ? -1 : 0;
    if (type != TOKEN_WORD) return 0;
    if (is(s, "function") || is(s, "do") || is(s, "if") || is(s, "repeat")) return 1;
    return is(s, "end") || is(s, "until") ? -1 : 0;
}

/* Whether the expression whose first word `s` has just read calls a built-in that returns one value. */
static bool calls_builtin(struct scan s) {
    static const char *const builtins[][2] = {
        {"cjson", "encode"}, {"cjson", "decode"}, {"cmsgpack", "pack"}, {"struct", "pack"}};
    if (is(&s, "redis") || is(&s, "error")) return true;
    for (size_t i = 0; i < sizeof(builtins) / sizeof(builtins[0]); i++) {
        if (!is(&s, builtins[i][0])) continue;
        struct scan ahead = s;
        if (next(&ahead) == TOKEN_OTHER && is(&ahead, ".") && next(&ahead) == TOKEN_WORD &&
            is(&ahead, builtins[i][1]))
            return true;
    }
    return false;
}

/* `s` has just read a `return`. Returns the end of its single expression if that may be a call, or NULL to
 * leave it unchanged. */
static const char *call_end(struct scan s, bool builtins_only) {
    const char *last = NULL;
    bool call = false;
    int depth = 0;
    for (bool first = true;; first = false) {
        enum token type = next(&s);
        if (first && builtins_only && !calls_builtin(s)) return NULL;
        bool ends =
            type == TOKEN_END || (type == TOKEN_OTHER && is(&s, ";")) ||
            (type == TOKEN_WORD && (is(&s, "end") || is(&s, "else") || is(&s, "elseif") || is(&s, "until")));
        if (depth == 0 && ends) return call ? last : NULL;
        if (type == TOKEN_END || (depth == 0 && type == TOKEN_OTHER && is(&s, ","))) return NULL;
        depth += nesting(&s, type);
        if (depth < 0) return NULL;
        call = type == TOKEN_STRING || (type == TOKEN_OTHER && (is(&s, ")") || is(&s, "}")));
        last = s.at;
        if (builtins_only && depth == 0 && call && type == TOKEN_OTHER && is(&s, ")")) {
            struct scan ahead = s; /* redis.call(…) .. x is more than the call */
            type = next(&ahead);
            if (type == TOKEN_OTHER && !is(&ahead, ";")) return NULL;
        }
    }
}

void returns_keep_frames(struct slice script, struct buf *out) {
    struct scan s = {.at = script.ptr, .end = script.ptr + script.len};
    const char *copied = script.ptr;
    int functions = 0, depth = 0;
    unsigned char opened[256]; /* for each open block, whether it is a function's */
    for (enum token type; (type = next(&s)) != TOKEN_END;) {
        if (type != TOKEN_WORD) continue;
        int change = nesting(&s, type);
        if (change > 0) {
            if (depth == (int)sizeof(opened)) break;
            opened[depth++] = is(&s, "function");
            functions += opened[depth - 1];
        } else if (change < 0) {
            if (depth == 0) break;
            functions -= opened[--depth];
        }
        if (!is(&s, "return")) continue;
        const char *end = call_end(s, functions > 0);
        if (end == NULL) continue;
        buf_append(out, copied, (size_t)(s.at - copied));
        buf_append_char(out, '(');
        buf_append(out, s.at, (size_t)(end - s.at));
        buf_append_char(out, ')');
        copied = s.at = end;
    }
    buf_append(out, copied, (size_t)(s.end - copied));
}

/* A leading space stops LuaJIT from skipping a # line, and changes no error message. */
int returns_load_text(lua_State *L, struct slice text, const char *name) {
    struct buf shifted = {0};
    if (text.len == 0 || text.ptr[0] != '#') return luaL_loadbufferx(L, text.ptr, text.len, name, "t");
    buf_append_char(&shifted, ' ');
    buf_append_slice(&shifted, text);
    int status = luaL_loadbufferx(L, shifted.ptr, shifted.len, name, "t");
    buf_deinit(&shifted);
    return status;
}

int returns_load(lua_State *L, struct slice script, const char *name) {
    struct buf framed = {0};
    returns_keep_frames(script, &framed);
    int status = returns_load_text(L, buf_slice(&framed), name);
    if (status != 0) {
        lua_pop(L, 1);
        status = returns_load_text(L, script, name);
    }
    buf_deinit(&framed);
    return status;
}
