/* The primary code of Lawrence Philips's Double Metaphone, as a table of rewriting rules. At each place in
 * the word, the first rule that fits adds its sound and passes over its letters. Without a rule, a byte is
 * silent.
 *
 * A pattern has alternatives between bars. Besides letters, it has # for the outside of the word, V for a
 * vowel, E for a front vowel, C for any other byte, and a dot for any byte. */
#include "server/search/text/phonetic.h"

enum origin { ANY_ORIGIN, SLAVIC = 1, GERMAN = 2, SCOTTISH = 4 };

struct rule {
    const char *letters;
    const char *before, *after; /* patterns; NULL fits always */
    const char *sound;
    enum origin origin;
};

#define RULE(...)              {__VA_ARGS__, ANY_ORIGIN}
#define ALWAYS(letters, sound) {letters, NULL, NULL, sound, ANY_ORIGIN}
#define RULES(...)                                                                                           \
    (const struct rule[]) {                                                                                  \
        __VA_ARGS__, {0}                                                                                     \
    }

/* clang-format off */
static const struct rule *const vowel_rules = RULES(RULE("V", "#", NULL, "A"));
static const struct rule *const consonant_rules['z' + 1] = {
    ['b'] = RULES(ALWAYS("bb|b", "P")),
    ['c'] = RULES(RULE("ch", "Ca", "C|a|o|u|y|#", "K"),
                  RULE("ch", "ba|ma", "er", "K"),
                  RULE("ca", "#", "esar", "S"),
                  RULE("ch", NULL, "ia|t|s", "K"),
                  RULE("ch", ".", "ae", "K"),
                  RULE("ch", "#", "ore", "X"),
                  RULE("ch", "#", "arac|aris|or|ym|em", "K"),
                  RULE("ch", "or", "es|id", "K"),
                  RULE("ch", "ar", "it", "K"),
                  RULE("ch", "a|e|o|u|#", "b|f|h|l|m|n|r|v|w|#", "K"),
                  {"ch", NULL, NULL, "K", GERMAN | SCOTTISH},
                  ALWAYS("ch", "X"),
                  RULE("c", "wi", "z", "K"),
                  ALWAYS("cz", "S"),
                  RULE("cci", NULL, "a", "X"),
                  RULE("c", "#m", "ce|ci", "K"),
                  RULE("cc", "#m", NULL, "K"),
                  RULE("cc", NULL, "hu", "K"),
                  RULE("cce|cch|cci", "#a", NULL, "KS"),
                  RULE("cce", "u", "e|s", "KS"),
                  ALWAYS("cce|cch|cci", "X"),
                  ALWAYS("cE", "S"),
                  ALWAYS("cc|cg|ck|cq|c", "K")),
    ['d'] = RULES(ALWAYS("dgE", "J"), ALWAYS("dg", "TK"), ALWAYS("dd|dt|d", "T")),
    ['f'] = RULES(ALWAYS("ff|f", "F")),
    ['g'] = RULES(RULE("g", "#", "n", ""),
                  RULE("gh", "#", "i", "J"),
                  RULE("gh", "C|#", NULL, "K"),
                  RULE("gh", "i|b.|d.|h.|b..|d..|h..|b...|h...", NULL, ""),
                  RULE("gh", "c.u|g.u|l.u|r.u|t.u", NULL, "F"),
                  ALWAYS("gh", "K"),
                  {"gn", NULL, NULL, "KN", SLAVIC},
                  RULE("gn", "#V", NULL, "KN"),
                  RULE("gn", NULL, "ey", "KN"),
                  ALWAYS("gn", "N"),
                  RULE("g", "#", "y|eb|ei|el|ep|er|es|ey|ib|ie|il|in", "K"),
                  {"gg|g", NULL, NULL, "K", GERMAN},
                  RULE("g", "#dan|#man|#ran|e|i", "er", "J"),
                  RULE("g", "e|i|o|r", "y", "J"),
                  RULE("g", NULL, "er|et|y", "K"),
                  RULE("gg", "a|o", "i", "J"),
                  ALWAYS("gE", "J"),
                  ALWAYS("gg|g", "K")),
    ['h'] = RULES(RULE("hV", "V|#", NULL, "H")),
    ['j'] = RULES(RULE("j", "#", "ose#", "H"),
                  RULE("j", NULL, "ose|#", "J"),
                  RULE("jj|j", "#", NULL, "J"),
                  RULE("j", NULL, "b|k|l|m|n|s|t|z", ""),
                  RULE("jj|j", "k|l|s", NULL, ""),
                  ALWAYS("jj|j", "J")),
    ['k'] = RULES(RULE("k", "#", "n", ""), ALWAYS("kk|k", "K")),
    ['l'] = RULES(ALWAYS("ll|l", "L")),
    ['m'] = RULES(RULE("mb", "u", "er|#", "M"), ALWAYS("mm|m", "M")),
    ['n'] = RULES(ALWAYS("nn|n", "N")),
    ['p'] = RULES(RULE("p", "#", "n|s", ""), ALWAYS("ph", "F"), ALWAYS("pb|pp|p", "P")),
    ['q'] = RULES(ALWAYS("qq|q", "K")),
    ['r'] = RULES({"r", NULL, "#", "R", SLAVIC},
                  RULE("r", "maie|meie", "#", "R"),
                  RULE("r", "ie", "#", ""),
                  ALWAYS("rr|r", "R")),
    ['s'] = RULES(RULE("s", "i|y", "l", ""),
                  RULE("s", "#", "ugar", "X"),
                  RULE("sh", NULL, "eim|oek|olm|olz", "S"),
                  RULE("sch", NULL, "ed|em|oo|uy", "SK"),
                  ALWAYS("sch|sh", "X"),
                  ALWAYS("scE", "S"),
                  ALWAYS("sc.|sc", "SK"),
                  RULE("s", "ai|oi", "#", ""),
                  ALWAYS("ss|sz|s", "S")),
    ['t'] = RULES(RULE("t", NULL, "ia|ion", "X"),
                  ALWAYS("tch", "X"),
                  RULE("th", NULL, "am|om", "T"),
                  {"th|tth", NULL, NULL, "T", GERMAN},
                  ALWAYS("th|tth", "0"),
                  ALWAYS("td|tt|t", "T")),
    ['v'] = RULES(ALWAYS("vv|v", "F")),
    ['w'] = RULES(ALWAYS("wr", "R"),
                  RULE("wicz|witz", "#", NULL, "ATS"),
                  RULE("w", "#", "V|h", "A"),
                  {"w", NULL, NULL, "", GERMAN},
                  ALWAYS("wicz|witz", "TS")),
    ['x'] = RULES(RULE("x", "#", NULL, "S"), RULE("x", "au|ou", "#", ""), ALWAYS("xc|xx|x", "KS")),
    ['z'] = RULES(ALWAYS("zh", "J"), ALWAYS("zz|z", "S")),
};
/* clang-format on */

/* `at` may have wrapped around below 0. */
static bool symbol_fits(char symbol, struct slice word, size_t at) {
    if (at >= word.len) return symbol == '#';
    char c = word.ptr[at];
    bool is_front = c == 'e' || c == 'i' || c == 'y', is_vowel = is_front || c == 'a' || c == 'o' || c == 'u';
    switch (symbol) {
    case '#': return false;
    case '.': return true;
    case 'V': return is_vowel;
    case 'E': return is_front;
    case 'C': return !is_vowel;
    default: return symbol == c;
    }
}

/* The length of the first alternative that begins, or `ends`, at this place. 0: none does. */
static size_t match(const char *pattern, struct slice word, size_t at, bool ends) {
    for (;;) {
        size_t len = strcspn(pattern, "|"), fitting = 0, start = ends ? at - len : at;
        while (fitting < len && symbol_fits(pattern[fitting], word, start + fitting))
            fitting++;
        if (fitting == len) return len;
        if (pattern[len] == 0) return 0;
        pattern += len + 1;
    }
}

static unsigned origins_of(struct slice word) {
    bool is_slavic = memchr(word.ptr, 'w', word.len) || memchr(word.ptr, 'k', word.len) ||
                     memmem(word.ptr, word.len, "cz", 2);
    return (is_slavic ? SLAVIC : 0) | (match("sch", word, 0, false) ? GERMAN : 0) |
           (match("mc", word, 0, false) ? SCOTTISH : 0);
}

static const char *next_sound(struct slice word, unsigned origins, size_t *at) {
    uint8_t c = (uint8_t)word.ptr[*at];
    for (const struct rule *r = c <= 'z' && consonant_rules[c] ? consonant_rules[c] : vowel_rules; r->letters;
         r++) {
        size_t len = match(r->letters, word, *at, false);
        if (!len || (r->origin && !(r->origin & origins))) continue;
        if (r->before && !match(r->before, word, *at, true)) continue;
        if (r->after && !match(r->after, word, *at + len, false)) continue;
        *at += len;
        return r->sound;
    }
    ++*at;
    return "";
}

struct slice search_sound(struct slice word, char code[SEARCH_SOUND_BYTES]) {
    unsigned origins = origins_of(word);
    size_t len = 0;
    for (size_t at = 0; at < word.len && len < SEARCH_SOUND_BYTES;)
        for (const char *sound = next_sound(word, origins, &at); *sound && len < SEARCH_SOUND_BYTES; sound++)
            code[len++] = *sound;
    return (struct slice){code, len};
}
