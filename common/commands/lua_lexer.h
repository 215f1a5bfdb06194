/* Splits Lua source into tokens, precisely enough to rewrite it (rewrite.h). It reports no errors: invalid
 * text gives arbitrary tokens, and LuaJIT's parser rejects it later. */
#ifndef TORC_COMMANDS_LUA_LEXER_H
#define TORC_COMMANDS_LUA_LEXER_H

#include "common/base/slice.h"

enum token_type {
    TOKEN_EOF,
    TOKEN_NAME,
    TOKEN_NUMBER,
    TOKEN_QUOTED,      /* '…' or "…" */
    TOKEN_LONG_STRING, /* [[…]] */
    TOKEN_NIL,
    TOKEN_BOOLEAN,
    TOKEN_DOTS,     /* ... */
    TOKEN_OPERATOR, /* except `and` and `or` */
    TOKEN_AND_OR,
    TOKEN_OPEN, /* ( [ { */
    TOKEN_CLOSE,
    TOKEN_FIELD, /* . or : */
    TOKEN_COMMA,
    TOKEN_SEMICOLON,
    TOKEN_ASSIGN,
    TOKEN_FUNCTION,
    TOKEN_RETURN,
    TOKEN_BLOCK,     /* do, if, repeat */
    TOKEN_BLOCK_END, /* end, until */
    TOKEN_ELSE,      /* else, elseif */
    TOKEN_KEYWORD,   /* any other */
};

struct token {
    enum token_type type;
    struct slice text;
};

struct lexer {
    const char *at, *end;
};

/* Skips white space and comments, and returns the next token. */
struct token lexer_next(struct lexer *l);

#endif
