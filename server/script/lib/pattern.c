/* Compiles Lua patterns, and runs them (see pattern.h).
 *
 *      id=(%d+)$   ─►   TEXT "id=" │ MARK 0 │ ONE 0-9 │ LONGEST 0-9 │ MARK 1 │ AT_END │ ACCEPT
 *
 * Patterns have no alternation, and repeat only single bytes, so a program has no jumps. Hence the compiler
 * knows all about the captures but their positions, backtracking need not restore marks, and each repeating
 * step has at most one entry on the backtrack stack.
 *
 * Scripts see a syntax error only if a match gets that far, so the error is compiled into the last step. */
#include "server/script/lib/pattern.h"
#include "server/script/lua/text.h"
#include <ctype.h>

#define CHOICES_MAX 4000 /* entries of the backtrack stack, which is on the C stack */

struct byte_set {
    uint64_t words[4];
};

struct step {
    enum { TEXT, ONE, OPTIONAL, LONGEST, SHORTEST, FRONTIER, NESTED, MARK, SAME, AT_END, RAISE, ACCEPT } op;
    unsigned number; /* TEXT: its length; MARK, SAME: an index of `marks` */
    union {
        char text[sizeof(struct byte_set)]; /* TEXT; NESTED: the two delimiters */
        struct byte_set set;                /* ONE to FRONTIER */
        const char *error;                  /* RAISE */
    };
};

struct pattern {
    bool anchored;
    int groups, choices;
    uint32_t unclosed, positions; /* a bit for each capture that lacks its ), and for each () */
    struct step steps[];
};

/* --- sets of bytes --- */

static inline bool set_has(const struct byte_set *set, unsigned char byte) {
    return set->words[byte / 64] >> (byte % 64) & 1;
}

static inline void set_add(struct byte_set *set, unsigned first, unsigned last) {
    for (unsigned byte = first; byte <= last; byte++)
        set->words[byte / 64] |= 1ull << (byte % 64);
}

#define BITS(first, last) ((~0ull << (first) % 64) & (~0ull >> (63 - (last) % 64)))

/* Adds the class that %`letter` names. Returns false if there is no such class. */
static bool set_add_class(struct byte_set *set, char letter) {
    static const char names[] = "aAcCdDlLpPsSuUwWxXzZ";
    static const struct byte_set classes[] = {
        {{0, BITS('A', 'Z') | BITS('a', 'z')}},
        {{BITS(0, 31), BITS(127, 127)}},
        {{BITS('0', '9')}},
        {{0, BITS('a', 'z')}},
        {{BITS('!', '/') | BITS(':', '?'), BITS('@', '@') | BITS('[', '`') | BITS('{', '~')}},
        {{BITS('\t', '\r') | BITS(' ', ' ')}},
        {{0, BITS('A', 'Z')}},
        {{BITS('0', '9'), BITS('A', 'Z') | BITS('a', 'z')}},
        {{BITS('0', '9'), BITS('A', 'F') | BITS('a', 'f')}},
        {{BITS(0, 0)}}};
    const char *name = memchr(names, letter, sizeof(names) - 1);
    for (int i = 0; name && i < 4; i++)
        set->words[i] |= classes[(name - names) / 2].words[i] ^ (letter < 'a' ? ~0ull : 0);
    return name != NULL;
}

/* --- the compiler: each parser fills a zeroed step, and returns how many bytes it has read --- */

static size_t reject(struct step *step, const char *error) {
    *step = (struct step){.op = RAISE, .error = error};
    return 0;
}

static size_t parse_brackets(lua_State *L, const char *source, struct step *step) {
    const unsigned char *s = (const unsigned char *)source;
    size_t first = s[1] == '^' ? 2 : 1, close = first;
    for (bool escaped = false; escaped || close == first || s[close] != ']'; close++, vm_tick(L)) {
        if (s[close] == 0) return reject(step, "malformed pattern (missing ']')");
        escaped = !escaped && s[close] == '%';
    }
    for (size_t i = first, width; i < close; i += width) {
        width = s[i] == '%' ? 2 : i + 2 < close && s[i + 1] == '-' ? 3 : 1;
        if (width != 2 || !set_add_class(&step->set, source[i + 1]))
            set_add(&step->set, s[i + (width == 2)], s[i + width - 1]);
        vm_tick(L);
    }
    for (int i = 0; first == 2 && i < 4; i++)
        step->set.words[i] = ~step->set.words[i];
    return close + 1;
}

static size_t parse_parenthesis(struct pattern *p, const char *s, struct step *step) {
    bool closes = *s == ')';
    if (closes && !p->unclosed) return reject(step, "invalid pattern capture");
    if (!closes && p->groups == PATTERN_GROUPS_MAX) return reject(step, "too many captures");
    unsigned group = (unsigned)(closes ? 31 - __builtin_clz(p->unclosed) : p->groups++);
    p->unclosed ^= 1u << group;
    if (!closes && s[1] == ')') p->positions |= 1u << group;
    *step = (struct step){.op = MARK, .number = 2 * group + closes};
    return 1;
}

/* An item that takes no quantifier. For any other item, returns 0 and leaves the step as it is. */
static size_t parse_fixed(lua_State *L, struct pattern *p, const char *s, struct step *step) {
    if (*s == '(' || *s == ')') return parse_parenthesis(p, s, step);
    if (*s == 0 || (*s == '$' && s[1] == 0)) {
        step->op = *s ? AT_END : ACCEPT;
        return 1;
    }
    if (*s != '%') return 0;
    if (s[1] == 0) return reject(step, "malformed pattern (ends with '%')");
    if (s[1] == 'f') {
        step->op = FRONTIER;
        if (s[2] != '[') return reject(step, "missing '[' after '%f' in pattern");
        return 2 + parse_brackets(L, s + 2, step);
    }
    if (s[1] == 'b') {
        if (strnlen(s, 4) < 4) return reject(step, "unbalanced pattern");
        *step = (struct step){.op = NESTED, .text = {s[2], s[3]}};
        return 4;
    }
    if (s[1] < '0' || s[1] > '9') return 0;
    uint32_t bit = (1u << (s[1] - '0')) / 2;
    if (!(bit & ~p->unclosed & ((1ull << p->groups) - 1))) return reject(step, "invalid capture index");
    step->op = p->positions & bit ? ONE : SAME; /* a position equals no text: ONE of the empty set */
    step->number = 2 * (unsigned)(s[1] - '1');
    return 2;
}

static inline bool is_quantifier(char c) {
    return c == '?' || c == '*' || c == '+' || c == '-';
}

/* Literal bytes, up to one that has a quantifier or may be special. */
static size_t parse_text(const char *s, struct step *step) {
    static const bool stops[256] = {[0] = 1,   ['%'] = 1, ['.'] = 1, ['['] = 1, ['('] = 1, [')'] = 1,
                                    ['$'] = 1, ['?'] = 1, ['*'] = 1, ['+'] = 1, ['-'] = 1};
    size_t len = 0;
    while (step->number < sizeof(step->text)) {
        bool is_escaped = s[len] == '%' && ispunct((unsigned char)s[len + 1]);
        if ((!is_escaped && stops[(unsigned char)s[len]]) || is_quantifier(s[len + is_escaped + 1])) break;
        len += is_escaped;
        step->text[step->number++] = s[len++];
    }
    return len;
}

/* One byte of a set, with its quantifier. For x+, appends the x and leaves x* in the step. */
static size_t parse_set(struct text *code, const char *s, struct step *step) {
    size_t len = *s == '%' ? 2 : 1;
    step->op = ONE;
    if (*s == '[')
        len = parse_brackets(code->L, s, step);
    else if (*s == '.')
        memset(&step->set, 0xff, sizeof(step->set));
    else if (len == 1 || !set_add_class(&step->set, s[1]))
        set_add(&step->set, (unsigned char)s[len - 1], (unsigned char)s[len - 1]);
    if (step->op == RAISE || !is_quantifier(s[len])) return len;
    if (s[len] == '+') text_add(code, step, sizeof(*step));
    step->op = s[len] == '?' ? OPTIONAL : s[len] == '-' ? SHORTEST : LONGEST;
    return len + 1;
}

const struct pattern *pattern_compile(lua_State *L, const char *source, bool may_anchor) {
    struct pattern head = {.anchored = may_anchor && *source == '^'};
    struct text code;
    text_begin(&code, L);
    text_grow(&code, sizeof(head) + strnlen(source, 11) * sizeof(struct step)); /* enough for most */
    text_add(&code, &head, sizeof(head));
    for (const char *s = source + head.anchored;; vm_tick(L)) {
        struct step step = {.op = TEXT};
        size_t len = parse_fixed(L, &head, s, &step);
        if (step.op == TEXT) len = parse_text(s, &step);
        if (step.op == TEXT && len == 0) len = parse_set(&code, s, &step);
        if (step.op >= OPTIONAL && step.op <= SHORTEST && head.choices < CHOICES_MAX) head.choices++;
        text_add(&code, &step, sizeof(step));
        if (step.op == ACCEPT || step.op == RAISE) return memcpy(code.ptr, &head, sizeof(head));
        s += len;
    }
}

/* --- the matcher --- */

/* A repeating step that now ends at `at`, and could end at other positions, as far as `last`. */
struct choice {
    const struct step *step;
    const char *at, *last;
};

/* vm_tick without its call into LuaJIT, cheap enough for every byte. */
static inline void poll_interrupt(lua_State *L, const struct vm *vm) {
    if (unlikely(vm->interrupted)) vm_tick(L);
}

/* Runs the program at one position. Returns the end of the match, or NULL. */
static const char *run(lua_State *L, const struct vm *vm, struct pattern_scan *scan, const char *at,
                       struct choice *stack) {
    const char *end = scan->subject.ptr + scan->subject.len;
    struct choice *top = stack;
    for (const struct step *step = scan->pattern->steps;; step++) {
        poll_interrupt(L, vm);
        switch (step->op) { /* a step that matches continues; one that fails breaks */
        case TEXT:
            if (end - at < step->number || *at != *step->text) break;
            if (step->number > 1 && memcmp(at, step->text, step->number) != 0) break;
            at += step->number;
            continue;
        case ONE:
            if (at < end && set_has(&step->set, *at++)) continue;
            break;
        case OPTIONAL:
        case LONGEST:
        case SHORTEST:
            if (at == end || !set_has(&step->set, *at)) continue;
            if (top == stack + scan->pattern->choices) luaL_error(L, "pattern too complex");
            top->step = step;
            top->last = step->op == SHORTEST ? end : at++;
            if (step->op == LONGEST)
                for (; at < end && set_has(&step->set, *at); at++)
                    poll_interrupt(L, vm);
            top++->at = at;
            continue;
        case FRONTIER:
            if (set_has(&step->set, at > scan->subject.ptr ? at[-1] : 0)) break;
            if (set_has(&step->set, at < end ? *at : 0)) continue;
            break;
        case NESTED: {
            if (at == end || *at++ != step->text[0]) break;
            int depth = 1;
            for (; depth > 0 && at < end; at++, poll_interrupt(L, vm))
                depth += *at == step->text[1] ? -1 : *at == step->text[0];
            if (depth == 0) continue;
            break;
        }
        case MARK: scan->marks[step->number] = at; continue;
        case SAME: {
            const char **mark = scan->marks + step->number;
            if (end - at < mark[1] - mark[0] || memcmp(at, mark[0], (size_t)(mark[1] - mark[0])) != 0) break;
            at += mark[1] - mark[0];
            continue;
        }
        case AT_END:
            if (at == end) continue;
            break;
        case RAISE: luaL_error(L, "%s", step->error); break;
        case ACCEPT: return at;
        }
        if (top == stack) return NULL;
        struct choice *retry = top - 1; /* every entry has an untried position */
        step = retry->step;
        at = retry->at += step->op == SHORTEST ? 1 : -1;
        if (at == retry->last || !set_has(&step->set, *at)) top--;
    }
}

bool pattern_next(lua_State *L, struct pattern_scan *scan) {
    const struct pattern *p = scan->pattern;
    const struct vm *vm = vm_of(L);
    const char *s = scan->subject.ptr;
    struct choice *stack = __builtin_alloca(sizeof(*stack) * (size_t)(p->choices + 1));
    const struct step *lead = p->steps; /* rules out most positions without a run */
    while (lead->op == MARK)
        lead++;
    for (size_t i = scan->offset, len = scan->subject.len; i <= len; i++) {
        if (!p->anchored && lead->op <= ONE)
            for (; i < len && !(lead->op == TEXT ? s[i] == *lead->text : set_has(&lead->set, s[i])); i++)
                poll_interrupt(L, vm);
        const char *end = run(L, vm, scan, s + i, stack);
        if (end) {
            scan->found = (struct slice){s + i, (size_t)(end - s) - i};
            scan->groups = p->groups;
            scan->offset = p->anchored ? len + 1 : i + (scan->found.len ? scan->found.len : 1);
        }
        if (end || p->anchored) return end != NULL;
    }
    return false;
}

void pattern_push_group(lua_State *L, const struct pattern_scan *scan, int group) {
    const char *const *mark = &scan->marks[2 * (size_t)group];
    if (group > 0 && group >= scan->groups) luaL_error(L, "invalid capture index");
    if (scan->pattern->unclosed >> group & 1) luaL_error(L, "unfinished capture");
    if (scan->groups == 0)
        lua_pushlstring(L, scan->found.ptr, scan->found.len);
    else if (scan->pattern->positions >> group & 1)
        lua_pushinteger(L, mark[0] - scan->subject.ptr + 1);
    else
        lua_pushlstring(L, mark[0], (size_t)(mark[1] - mark[0]));
}
