/* Splits a query into tokens. */
#ifndef TORC_SEARCH_QUERY_LEXER_H
#define TORC_SEARCH_QUERY_LEXER_H

#include "server/search/index/terms.h"

/* A token of one character has that character as its kind. */
enum {
    TOKEN_END = 256,
    TOKEN_WORD,
    TOKEN_NUMBER,
    TOKEN_QUOTED, /* from dialect 2 on */
    TOKEN_PARAMETER,
    TOKEN_PATTERN,
    TOKEN_FIELD,
    TOKEN_COMPARISON, /* only behind a field */
    TOKEN_ARROW,
};

struct search_token {
    int kind;
    size_t offset;
    /* With its escapes, but without quotes, stars, @ and $. A token without text keeps that of the one
     * before. */
    struct slice text;
    bool is_parameter;
    enum search_pattern pattern;
};

/* Set the first two members and zero the rest. A copy can look ahead. */
struct search_lexer {
    struct slice query;
    unsigned dialect;
    size_t at;
    struct search_token token;
    bool lacks_quote[2]; /* no closing ' or " is left */
};

void search_lexer_next(struct search_lexer *lexer);
/* Whether the text of the token before goes on, as in 3.5mm, node.js or wi-fi. If so, a hyphen is passed. */
bool search_lexer_continue_text(struct search_lexer *lexer, const struct search_token *before);
enum search_pattern search_affix(bool star_before, bool star_behind);
/* Whether a backslash before this byte is an escape. */
bool search_is_escapable(char c);

#endif
