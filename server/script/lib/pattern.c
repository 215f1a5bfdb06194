/* A backtracking matcher, with one level of recursion for each item that can match in several ways.
 *
 * An item is a character class with an optional ? * + or -, a capture's parenthesis, %b, %f or a back
 * reference. */
#include "server/script/lib/pattern.h"
#include "server/script/lua/vm.h"
#include <ctype.h>
#include <string.h>

#define DEPTH_MAX 4000
#define TICK_MASK 0x3ff /* steps between two checks for an interrupt */

static const char *match(struct pattern *p, const char *s, const char *item);

static inline void step(struct pattern *p) {
    if (unlikely((++p->steps & TICK_MASK) == 0)) vm_tick(p->L);
}

/* --- classes of characters --- */

/* Returns the position after the class that starts at `item`. */
static const char *class_end(const struct pattern *p, const char *item) {
    char first = *item++;
    if (first == '%') {
        if (item == p->end) luaL_error(p->L, "malformed pattern (ends with '%%')");
        return item + 1;
    }
    if (first != '[') return item;
    if (item < p->end && *item == '^') item++;
    do { /* a ] in first position is a literal */
        if (item == p->end) luaL_error(p->L, "malformed pattern (missing ']')");
        if (*item++ == '%') {
            if (item == p->end) luaL_error(p->L, "malformed pattern (missing ']')");
            item++;
        }
    } while (item == p->end || *item != ']');
    return item + 1;
}

/* Matches %a, %d, …. An upper-case letter negates the class; any other character is a literal. */
static bool in_class(unsigned char c, unsigned char class) {
    bool in;
    switch (tolower(class)) {
    case 'a': in = isalpha(c); break;
    case 'c': in = iscntrl(c); break;
    case 'd': in = isdigit(c); break;
    case 'l': in = islower(c); break;
    case 'p': in = ispunct(c); break;
    case 's': in = isspace(c); break;
    case 'u': in = isupper(c); break;
    case 'w': in = isalnum(c); break;
    case 'x': in = isxdigit(c); break;
    case 'z': in = c == 0; break;
    default: return class == c;
    }
    return isupper(class) ? !in : in;
}

/* `last` is the closing bracket. */
static bool in_set(unsigned char c, const char *set, const char *last) {
    bool found = true;
    if (set[1] == '^') {
        found = false;
        set++;
    }
    while (++set < last) {
        if (*set == '%') {
            set++;
            if (in_class(c, (unsigned char)*set)) return found;
        } else if (set[1] == '-' && set + 2 < last) {
            if ((unsigned char)*set <= c && c <= (unsigned char)set[2]) return found;
            set += 2;
        } else if ((unsigned char)*set == c) {
            return found;
        }
    }
    return !found;
}

static inline bool is_one(const struct pattern *p, const char *s, const char *item, const char *end) {
    if (s >= p->text_end) return false;
    unsigned char c = (unsigned char)*s;
    switch (*item) {
    case '.': return true;
    case '%': return in_class(c, (unsigned char)item[1]);
    case '[': return in_set(c, item, end - 1);
    default: return (unsigned char)*item == c;
    }
}

/* --- repetitions --- */

static const char *greedy(struct pattern *p, const char *s, const char *item, const char *end) {
    ptrdiff_t count = 0;
    while (is_one(p, s + count, item, end)) {
        step(p);
        count++;
    }
    for (; count >= 0; count--) {
        const char *found = match(p, s + count, end + 1);
        if (found) return found;
    }
    return NULL;
}

static const char *lazy(struct pattern *p, const char *s, const char *item, const char *end) {
    for (;; s++) {
        const char *found = match(p, s, end + 1);
        if (found) return found;
        if (!is_one(p, s, item, end)) return NULL;
    }
}

/* --- captures --- */

static const char *open_capture(struct pattern *p, const char *s, const char *item, ptrdiff_t kind) {
    if (p->capture_count >= PATTERN_CAPTURES_MAX) luaL_error(p->L, "too many captures");
    p->captures[p->capture_count++] = (struct capture){s, kind};
    const char *found = match(p, s, item);
    if (found == NULL) p->capture_count--;
    return found;
}

static const char *close_capture(struct pattern *p, const char *s, const char *item) {
    int i = p->capture_count - 1;
    while (i >= 0 && p->captures[i].len != CAPTURE_OPEN)
        i--;
    if (i < 0) luaL_error(p->L, "invalid pattern capture");
    p->captures[i].len = s - p->captures[i].at;
    const char *found = match(p, s, item);
    if (found == NULL) p->captures[i].len = CAPTURE_OPEN;
    return found;
}

/* A back reference, %1 to %9. */
static const char *match_back_reference(struct pattern *p, const char *s, char digit) {
    int i = digit - '1';
    if (i < 0 || i >= p->capture_count || p->captures[i].len == CAPTURE_OPEN)
        luaL_error(p->L, "invalid capture index");
    ptrdiff_t len = p->captures[i].len;
    if (len < 0 || p->text_end - s < len || memcmp(p->captures[i].at, s, (size_t)len) != 0) return NULL;
    return s + len;
}

/* --- %b and %f --- */

static const char *balanced(struct pattern *p, const char *s, const char *item) {
    if (p->end - item < 2) luaL_error(p->L, "unbalanced pattern");
    if (s >= p->text_end || *s != item[0]) return NULL;
    for (ptrdiff_t open = 1; ++s < p->text_end;) {
        step(p);
        if (*s == item[1]) {
            if (--open == 0) return s + 1;
        } else if (*s == item[0]) {
            open++;
        }
    }
    return NULL;
}

static bool at_frontier(const struct pattern *p, const char *s, const char *set, const char *end) {
    unsigned char before = s == p->text ? 0 : (unsigned char)s[-1];
    unsigned char here = s == p->text_end ? 0 : (unsigned char)*s;
    return !in_set(before, set, end - 1) && in_set(here, set, end - 1);
}

/* --- matching --- */

static const char *match_here(struct pattern *p, const char *s, const char *item) {
    while (item != p->end) {
        step(p);
        switch (*item) {
        case '(':
            if (item + 1 < p->end && item[1] == ')') return open_capture(p, s, item + 2, CAPTURE_POSITION);
            return open_capture(p, s, item + 1, CAPTURE_OPEN);
        case ')': return close_capture(p, s, item + 1);
        case '$':
            if (item + 1 == p->end) return s == p->text_end ? s : NULL;
            break;
        case '%':
            if (item + 1 == p->end) break;
            if (item[1] == 'b') {
                s = balanced(p, s, item + 2);
                if (s == NULL) return NULL;
                item += 4;
                continue;
            }
            if (item[1] == 'f') {
                item += 2;
                if (item == p->end || *item != '[') luaL_error(p->L, "missing '[' after '%%f' in pattern");
                const char *behind = class_end(p, item);
                if (!at_frontier(p, s, item, behind)) return NULL;
                item = behind;
                continue;
            }
            if (isdigit((unsigned char)item[1])) {
                s = match_back_reference(p, s, item[1]);
                if (s == NULL) return NULL;
                item += 2;
                continue;
            }
            break;
        default: break;
        }
        const char *end = class_end(p, item);
        switch (end < p->end ? *end : 0) {
        case '?':
            if (is_one(p, s, item, end)) {
                const char *found = match(p, s + 1, end + 1);
                if (found) return found;
            }
            item = end + 1;
            break;
        case '*': return greedy(p, s, item, end);
        case '+': return is_one(p, s, item, end) ? greedy(p, s + 1, item, end) : NULL;
        case '-': return lazy(p, s, item, end);
        default:
            if (!is_one(p, s, item, end)) return NULL;
            s++;
            item = end;
        }
    }
    return s;
}

static const char *match(struct pattern *p, const char *s, const char *item) {
    if (unlikely(++p->depth > DEPTH_MAX)) luaL_error(p->L, "pattern too complex");
    const char *found = match_here(p, s, item);
    p->depth--;
    return found;
}

const char *pattern_match(struct pattern *p, const char *at) {
    p->capture_count = 0;
    p->depth = 0;
    return match(p, at, p->begin);
}

void pattern_push_capture(struct pattern *p, int i, const char *at, const char *end) {
    if (i >= p->capture_count) {
        if (i != 0) luaL_error(p->L, "invalid capture index");
        lua_pushlstring(p->L, at, (size_t)(end - at));
        return;
    }
    const struct capture *c = &p->captures[i];
    if (c->len == CAPTURE_OPEN) luaL_error(p->L, "unfinished capture");
    if (c->len == CAPTURE_POSITION)
        lua_pushinteger(p->L, c->at - p->text + 1);
    else
        lua_pushlstring(p->L, c->at, (size_t)c->len);
}

int pattern_push_captures(struct pattern *p, const char *at, const char *end) {
    int count = p->capture_count == 0 && at ? 1 : p->capture_count;
    luaL_checkstack(p->L, count, "too many captures");
    for (int i = 0; i < count; i++)
        pattern_push_capture(p, i, at, end);
    return count;
}
