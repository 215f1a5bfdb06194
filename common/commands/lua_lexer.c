/* The tokens of Lua source (see lua_lexer.h). */
#include "common/commands/lua_lexer.h"
#include <ctype.h>
#include <string.h>

/* Returns the position after the `]==]` of a long bracket that starts at `at`, or NULL if there is none. */
static const char *long_bracket_end(const char *at, const char *end) {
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

static const char *quoted_end(const char *at, const char *end) {
    char quote = *at++;
    while (at < end && *at != quote)
        at += *at == '\\' && end - at > 1 ? 2 : 1;
    return at < end ? at + 1 : end;
}

static bool in_word(char c) {
    return isalnum((unsigned char)c) || c == '_' || (unsigned char)c >= 0x80;
}

static const char *skip_blanks(const char *at, const char *end) {
    for (;;) {
        while (at < end && isspace((unsigned char)*at))
            at++;
        if (end - at < 2 || at[0] != '-' || at[1] != '-') return at;
        at += 2;
        const char *after = at < end && *at == '[' ? long_bracket_end(at, end) : NULL;
        if (after) at = after;
        while (after == NULL && at < end && *at != '\n' && *at != '\r')
            at++;
    }
}

static enum token_type type_of_word(struct slice word) {
    static const struct {
        char text[9];
        enum token_type type;
    } keywords[] = {
        {"and", TOKEN_AND_OR},    {"break", TOKEN_KEYWORD},   {"do", TOKEN_BLOCK},
        {"else", TOKEN_ELSE},     {"elseif", TOKEN_ELSE},     {"end", TOKEN_BLOCK_END},
        {"false", TOKEN_BOOLEAN}, {"for", TOKEN_KEYWORD},     {"function", TOKEN_FUNCTION},
        {"if", TOKEN_BLOCK},      {"in", TOKEN_KEYWORD},      {"local", TOKEN_KEYWORD},
        {"nil", TOKEN_NIL},       {"not", TOKEN_OPERATOR},    {"or", TOKEN_AND_OR},
        {"repeat", TOKEN_BLOCK},  {"return", TOKEN_RETURN},   {"then", TOKEN_KEYWORD},
        {"true", TOKEN_BOOLEAN},  {"until", TOKEN_BLOCK_END}, {"while", TOKEN_KEYWORD},
    };
    if (word.len >= sizeof(keywords[0].text)) return TOKEN_NAME;
    for (size_t i = 0; i < sizeof(keywords) / sizeof(keywords[0]) && keywords[i].text[0] <= *word.ptr; i++) {
        const char *text = keywords[i].text;
        if (*text == *word.ptr && text[word.len] == 0 && memcmp(text, word.ptr, word.len) == 0)
            return keywords[i].type;
    }
    return TOKEN_NAME;
}

/* Reads punctuation or a string. */
static enum token_type take_symbol(struct lexer *l) {
    const char *from = l->at++;
    switch (*from) {
    case '"':
    case '\'': l->at = quoted_end(from, l->end); return TOKEN_QUOTED;
    case '[': {
        const char *after = long_bracket_end(from, l->end);
        if (after == NULL) return TOKEN_OPEN;
        l->at = after;
        return TOKEN_LONG_STRING;
    }
    case '(':
    case '{': return TOKEN_OPEN;
    case ')':
    case ']':
    case '}': return TOKEN_CLOSE;
    case ',': return TOKEN_COMMA;
    case ';': return TOKEN_SEMICOLON;
    case ':': return TOKEN_FIELD;
    case '.':
        while (l->at < l->end && *l->at == '.' && l->at - from < 3)
            l->at++;
        return l->at - from == 1 ? TOKEN_FIELD : l->at - from == 2 ? TOKEN_OPERATOR : TOKEN_DOTS;
    case '=':
    case '~':
    case '<':
    case '>':
        if (l->at == l->end || *l->at != '=') return *from == '=' ? TOKEN_ASSIGN : TOKEN_OPERATOR;
        l->at++;
        return TOKEN_OPERATOR;
    default: return TOKEN_OPERATOR;
    }
}

struct token lexer_next(struct lexer *l) {
    const char *from = l->at = skip_blanks(l->at, l->end);
    enum token_type type;
    if (from == l->end) {
        type = TOKEN_EOF;
    } else if (isdigit((unsigned char)from[*from == '.' && l->end - from > 1])) {
        type = TOKEN_NUMBER;
        while (l->at < l->end && (in_word(*l->at) || *l->at == '.'))
            l->at++;
    } else if (in_word(*from)) {
        while (l->at < l->end && in_word(*l->at))
            l->at++;
        type = type_of_word((struct slice){from, (size_t)(l->at - from)});
    } else {
        type = take_symbol(l);
    }
    return (struct token){type, {from, (size_t)(l->at - from)}};
}
