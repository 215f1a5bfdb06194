/* The longest token wins, and a number wins over a word of the same length. Punctuation that means nothing
 * separates tokens, as a space does. Each `_end` function returns its start if there is no such token. */
#include "server/search/query/lexer.h"
#include "server/search/text/tokenizer.h"
#include <ctype.h>

static uint8_t byte_at(const struct search_lexer *l, size_t at) {
    return at < l->query.len ? (uint8_t)l->query.ptr[at] : 0;
}

bool search_is_escapable(char c) {
    return (uint8_t)c < 128 && (ispunct((uint8_t)c) || isspace((uint8_t)c));
}

static size_t word_end(const struct search_lexer *l, size_t at) {
    for (;; at++) {
        uint8_t c = byte_at(l, at);
        if (c == '\\' && search_is_escapable((char)byte_at(l, at + 1)))
            at++;
        else if (c < 128 && c != '_' && !isalnum(c))
            return at;
    }
}

static size_t digits_end(const struct search_lexer *l, size_t at) {
    while (isdigit(byte_at(l, at)))
        at++;
    return at;
}

static size_t sign_end(const struct search_lexer *l, size_t at) {
    return at + (byte_at(l, at) == '-' || byte_at(l, at) == '+');
}

static size_t number_end(const struct search_lexer *l, size_t start) {
    size_t first = sign_end(l, start), at = digits_end(l, first);
    if ((byte_at(l, first) | 0x20) == 'i' &&
        slice_is((struct slice){l->query.ptr + first, word_end(l, first) - first}, "inf"))
        return first + 3;
    if (l->dialect == 1 && byte_at(l, start) == '+') return start;
    if (byte_at(l, at) == '.') {
        bool has_whole = at > first, has_fraction = isdigit(byte_at(l, at + 1));
        if (l->dialect == 1 ? has_whole && has_fraction : has_whole || has_fraction)
            at = digits_end(l, at + 1);
    }
    if (at == first) return start;
    size_t exponent = sign_end(l, at + 1);
    return (byte_at(l, at) | 0x20) == 'e' && isdigit(byte_at(l, exponent)) ? digits_end(l, exponent) : at;
}

static size_t quoted_end(struct search_lexer *l, size_t start) {
    uint8_t quote = byte_at(l, start);
    if (l->dialect == 1 || (quote != '"' && quote != '\'') || l->lacks_quote[quote == '"']) return start;
    for (size_t at = start + 1; at < l->query.len; at += byte_at(l, at) == '\\' ? 2 : 1)
        if (byte_at(l, at) == quote) return at + 1;
    l->lacks_quote[quote == '"'] = true;
    return start;
}

static bool take(struct search_lexer *l, int kind, size_t start, size_t end) {
    if (end == start && kind != TOKEN_QUOTED) return false;
    l->token.kind = kind;
    l->token.text = (struct slice){l->query.ptr + start, end - start};
    l->token.is_parameter = kind == TOKEN_PARAMETER;
    l->at = end + (kind == TOKEN_QUOTED);
    return true;
}

static bool take_quoted(struct search_lexer *l, size_t at) {
    size_t end = quoted_end(l, at);
    return end > at && take(l, TOKEN_QUOTED, at + 1, end - 1);
}

static bool take_text(struct search_lexer *l, size_t at) {
    if (byte_at(l, at) == '$') return take(l, TOKEN_PARAMETER, at + 1, word_end(l, at + 1));
    if (take_quoted(l, at)) return true;
    size_t word = word_end(l, at), number = number_end(l, at);
    return number >= word ? take(l, TOKEN_NUMBER, at, number) : take(l, TOKEN_WORD, at, word);
}

enum search_pattern search_affix(bool star_before, bool star_behind) {
    return !star_before ? SEARCH_PATTERN_PREFIX : star_behind ? SEARCH_PATTERN_INFIX : SEARCH_PATTERN_SUFFIX;
}

static bool take_text_or_affix(struct search_lexer *l) {
    bool star_before = byte_at(l, l->at) == '*';
    if (!take_text(l, l->at + star_before)) return false;
    bool star_behind = byte_at(l, l->at) == '*';
    l->at += star_behind;
    if (star_before || star_behind) l->token.kind = TOKEN_PATTERN;
    l->token.pattern = search_affix(star_before, star_behind);
    return true;
}

static bool take_wildcard(struct search_lexer *l) {
    struct search_token *token = &l->token;
    if (byte_at(l, l->at) != 'w' || !take_quoted(l, l->at + 1)) return false;
    token->kind = TOKEN_PATTERN;
    token->pattern = SEARCH_PATTERN_WILDCARD;
    token->is_parameter = token->text.len && token->text.ptr[0] == '$';
    token->text.ptr += token->is_parameter;
    token->text.len -= token->is_parameter;
    return true;
}

static bool take_operator(struct search_lexer *l) {
    size_t at = l->at;
    uint8_t c = byte_at(l, at), next = byte_at(l, at + 1);
    if (c == '@') return take(l, TOKEN_FIELD, at + 1, word_end(l, at + 1));
    if (c == '=' && next == '>') return take(l, TOKEN_ARROW, at, at + 2);
    if (l->token.kind == TOKEN_FIELD && l->dialect > 1 &&
        (c == '<' || c == '>' || ((c == '=' || c == '!') && next == '=')))
        return take(l, TOKEN_COMPARISON, at, at + 1 + (next == '='));
    if (!c || !strchr("\"|(){}[]:;-~*%", c)) return false;
    l->token.kind = c;
    l->at++;
    return true;
}

void search_lexer_next(struct search_lexer *lexer) {
    for (; lexer->at < lexer->query.len; lexer->at++) {
        size_t start = lexer->at;
        if (take_wildcard(lexer) || take_text_or_affix(lexer) || take_operator(lexer)) {
            lexer->token.offset = start;
            return;
        }
    }
    lexer->token.kind = TOKEN_END;
}

/* A word or a number without quotes, and with no other star than that of `affix`. */
static bool is_bare(const struct search_lexer *l, const struct search_token *token,
                    enum search_pattern affix) {
    if (token->kind != TOKEN_PATTERN) return token->kind == TOKEN_WORD || token->kind == TOKEN_NUMBER;
    return token->pattern == affix &&
           token->text.ptr == l->query.ptr + token->offset + (affix == SEARCH_PATTERN_SUFFIX);
}

static bool ends_with_break(struct slice text) {
    struct slice piece;
    while (search_split_at_break(&text, true, &piece)) {
    }
    return !piece.len;
}

/* As in 1,000. Any other comma separates two texts. It stands between two tokens, so it has neighbours. */
static bool is_within_number(const char *comma) {
    return isdigit((uint8_t)comma[-1]) && isdigit((uint8_t)comma[1]);
}

bool search_lexer_continue_text(struct search_lexer *lexer, const struct search_token *before) {
    if (!is_bare(lexer, before, SEARCH_PATTERN_SUFFIX)) return false;
    struct search_lexer ahead = *lexer;
    if (ahead.token.kind == '-') search_lexer_next(&ahead);
    if (!is_bare(lexer, &ahead.token, SEARCH_PATTERN_PREFIX)) return false;
    for (const char *c = before->text.ptr + before->text.len; c < ahead.token.text.ptr; c++)
        if (!ispunct((uint8_t)*c) || (*c == ',' && !is_within_number(c))) return false;
    if (ends_with_break(before->text)) return false;
    *lexer = ahead;
    return true;
}
