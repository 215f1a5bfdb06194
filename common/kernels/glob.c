/* Glob matching without recursion.
 *
 * Only the latest star can ever need another try: everything before it matched already, and whatever an
 * earlier star could take instead, the latest one can take as well. So one place to return to is enough, and
 * the cost is at most pattern times text.
 *
 *      pattern   a * b ? * c d          text   a x x b y z z c c d
 *                        ▲                                   ▲
 *                        star: return here, with the text one byte further
 *
 * Where plain characters follow a star, the text is searched for them with a kernel, instead of trying each
 * byte.
 *
 * A set that is not closed ends with the pattern, a range may run backwards, and a backslash at the very end
 * stands for itself, as users of KEYS expect. */
#include "common/kernels/glob.h"
#include "common/kernels/kernels.h"
#include <string.h>

static unsigned char fold(unsigned char c, bool ignore_case) {
    return ignore_case && c >= 'A' && c <= 'Z' ? (unsigned char)(c + 32) : c;
}

/* Matches c against the set that begins behind its bracket; *at moves behind the closing bracket. */
static bool match_set(const char **at, const char *end, unsigned char c, bool ignore_case) {
    const char *p = *at;
    bool negated = p < end && *p == '^', found = false;
    p += negated;
    c = fold(c, ignore_case);
    while (p < end && *p != ']') {
        if (*p == '\\' && end - p >= 2)
            p++;
        else if (end - p >= 3 && p[1] == '-') {
            unsigned char low = fold((unsigned char)p[0], ignore_case);
            unsigned char high = fold((unsigned char)p[2], ignore_case);
            found |= low <= high ? c >= low && c <= high : c >= high && c <= low;
            p += 3;
            continue;
        }
        found |= fold((unsigned char)*p++, ignore_case) == c;
    }
    *at = p < end ? p + 1 : p;
    return found != negated;
}

/* Matches c against the pattern element at *at (which is not a star) and moves behind it. */
static bool match_one(const char **at, const char *end, unsigned char c, bool ignore_case) {
    const char *p = *at;
    if (*p == '[') {
        *at = p + 1;
        return match_set(at, end, c, ignore_case);
    }
    bool escaped = *p == '\\' && end - p >= 2;
    p += escaped;
    *at = p + 1;
    return (*p == '?' && !escaped) || fold((unsigned char)*p, ignore_case) == fold(c, ignore_case);
}

static inline bool is_literal(char c) {
    static const bool special[256] = {['*'] = true, ['?'] = true, ['['] = true, ['\\'] = true};
    return !special[(unsigned char)c];
}

/* The first place in the text where the literal characters at the start of `p` match, or NULL. If they are
 * the whole rest of the pattern, only the end of the text can match. */
static const char *find_literals(const char *p, const char *p_end, const char *t, const char *t_end) {
    size_t len = 0, text_len = (size_t)(t_end - t);
    while (p + len < p_end && is_literal(p[len]))
        len++;
    if (len == 0) return t;
    if (p + len < p_end) return kernels.find(t, text_len, p, len);
    return len <= text_len && t_end[-1] == p_end[-1] && memcmp(t_end - len, p, len) == 0 ? t_end - len : NULL;
}

/* As Redis, which follows no more stars than this: a pattern that needs more matches nothing. */
#define STARS_MAX 1000

bool glob_match(const char *pattern, size_t pattern_len, const char *text, size_t text_len,
                bool ignore_case) {
    if (text_len == 0) return pattern_len == 0; /* a quirk to keep: stars do not match the empty text */
    const char *p = pattern, *p_end = pattern + pattern_len;
    const char *t = text, *t_end = text + text_len;
    /* Most patterns begin with a literal prefix, and most texts fail there. */
    for (; !ignore_case && p < p_end && t < t_end && is_literal(*p); p++, t++)
        if (*p != *t) return false;

    const char *star = NULL;      /* the pattern after the latest star */
    const char *star_text = NULL; /* the text after what that star has matched */
    unsigned stars = 0;
    while (t < t_end) {
        if (p < p_end && *p == '*') {
            if (p == pattern || p[-1] != '*') stars++;
            if (stars > STARS_MAX) return false;
            star = p + 1;
            if (star == p_end) return true; /* a star at the end takes the rest */
            star_text = t;
        } else if (p < p_end && match_one(&p, p_end, (unsigned char)*t, ignore_case)) {
            t++;
            continue;
        } else if (star) {
            star_text++;
        } else {
            return false;
        }
        if (!ignore_case) star_text = find_literals(star, p_end, star_text, t_end);
        if (star_text == NULL) return false;
        p = star;
        t = star_text;
    }
    while (p < p_end && *p == '*')
        p++;
    return p == p_end;
}
