/* Thompson's construction, by recursive descent. Jumps are relative, so finished code can be moved and
 * copied.
 *
 *      a|b     FORK 3, a, JUMP 2, b            a+      a, FORK -1
 *      a{1,3}  a, FORK 4, a, FORK 2, a         a*      FORK 3, a, FORK -1
 *
 * A search only tells whether there is a match, so groups capture nothing and lazy repeats equal greedy ones.
 * After an error no input is left, so all functions return soon. */
#include "common/base/regex_parse.h"
#include "common/base/mem.h"
#include "common/base/regex_backtrack.h"
#include "common/base/unicode.h"

#define NESTING_MAX         250
#define STACKED_REPEATS_MAX 4
#define SHORT_REPEAT_MAX    255
#define PROPERTIES_MAX      64
#define REVERSED_MAX        4096 /* instructions of a sequence, which move for each of its atoms */
#define CHARACTER_MAX       0x10ffff
#define NONE                (-1)

/* The bits of (?flags), in the order of their letters. U concerns only laziness. */
#define MODE_LETTERS "imsxuRU"
enum mode { IGNORE_CASE = 1, MULTI_LINE = 2, DOT_ALL = 4, VERBOSE = 8, UNICODE = 16, CRLF = 32 };

struct parser {
    struct regex_program *program;
    struct slice rest;
    bool is_posix, reads_backwards;
    unsigned mode, nesting, properties;
    struct regex_findings found;
};

static void fail(struct parser *p, const char *error) {
    if (p->found.error == NULL) p->found.error = error;
    p->rest.len = 0;
}

static void nest(struct parser *p) {
    if (++p->nesting > NESTING_MAX) fail(p, "it is nested too deeply");
}

/* --- tokens --- */

static inline bool is_at(const struct parser *p, const char *token) {
    return p->rest.len >= strlen(token) && memcmp(p->rest.ptr, token, strlen(token)) == 0;
}

static void skip(struct parser *p, size_t len) {
    p->rest = (struct slice){p->rest.ptr + len, p->rest.len - len};
}

static inline bool accept(struct parser *p, const char *token) {
    if (!is_at(p, token)) return false;
    skip(p, strlen(token));
    return true;
}

/* For a token that means something else to PCRE2. */
static inline bool accept_own(struct parser *p, const char *token) {
    if (!accept(p, token)) return false;
    p->found.has_own_syntax = true;
    p->found.is_ambiguous |= !p->is_posix && *token != 'p' && *token != 'P';
    return true;
}

/* Returns the index of the accepted character, or NONE. */
static int accept_any(struct parser *p, const char *characters) {
    const char *found = p->rest.len && *p->rest.ptr ? strchr(characters, *p->rest.ptr) : NULL;
    if (found) skip(p, 1);
    return found ? (int)(found - characters) : NONE;
}

static uint32_t take_character(struct parser *p) {
    if (p->rest.len == 0) {
        fail(p, "it ends too early");
        return 0;
    }
    if (!p->is_posix) return unicode_next(&p->rest);
    skip(p, 1);
    return (uint8_t)p->rest.ptr[-1];
}

/* Also skips the closing token. */
static struct slice take_until(struct parser *p, const char *closing) {
    struct slice text = {p->rest.ptr, 0};
    while (p->found.error == NULL && !accept(p, closing)) {
        take_character(p);
        text.len = (size_t)(p->rest.ptr - text.ptr);
    }
    return text;
}

/* NONE without digits. A number above CHARACTER_MAX is not exact. */
static int take_number(struct parser *p, int base, size_t digits_max) {
    const char *digits = base == 10 ? "0123456789" : "0123456789abcdefABCDEF";
    int number = NONE;
    for (int digit; digits_max-- && (digit = accept_any(p, digits)) != NONE;)
        if (number <= CHARACTER_MAX)
            number = (number == NONE ? 0 : number * base) + (digit < 16 ? digit : digit - 6);
    return number;
}

static void skip_spaces(struct parser *p) {
    while (accept_any(p, " \t\n\v\f\r") != NONE) {
    }
}

static void skip_comments(struct parser *p) {
    while (p->mode & VERBOSE) {
        skip_spaces(p);
        if (!accept(p, "#")) return;
        while (p->rest.len && take_character(p) != '\n') {
        }
    }
}

/* --- code --- */

static int here(const struct parser *p) {
    return regex_instruction_count(p->program);
}

static bool extend(struct parser *p, int count) {
    if (p->found.steps + (size_t)count > REGEX_INSTRUCTIONS_MAX) fail(p, "it is too large");
    if (p->found.error) return false;
    p->found.steps += (size_t)count;
    buf_reserve(&p->program->instructions, (size_t)count * sizeof(struct regex_instruction));
    p->program->instructions.len += (size_t)count * sizeof(struct regex_instruction);
    return true;
}

static void insert(struct parser *p, int at, enum regex_operation operation, int argument) {
    size_t moved = (size_t)(here(p) - at);
    if (!extend(p, 1)) return;
    struct regex_instruction *place = regex_instructions(p->program) + at;
    if (moved) memmove(place + 1, place, moved * sizeof(*place));
    *place = (struct regex_instruction){operation, argument};
    p->program->looks_around |= operation >= REGEX_LINE_START;
}

static void emit(struct parser *p, enum regex_operation operation, int argument) {
    insert(p, here(p), operation, argument);
}

/* Repeats the code from `start` on. `max` may be NONE. */
static void repeat(struct parser *p, int start, int min, int max) {
    int len = here(p) - start, copies = max == NONE ? min : max;
    if (max == 0) p->program->instructions.len = (size_t)start * sizeof(struct regex_instruction);
    if (max == 0 || len == 0) return;
    if (copies > REGEX_INSTRUCTIONS_MAX / len) fail(p, "it is too large");
    for (int i = 1; i < copies && p->found.error == NULL; i++) {
        if (i >= min) emit(p, REGEX_FORK, (copies - i) * (len + 1));
        if (!extend(p, len)) return;
        struct regex_instruction *code = regex_instructions(p->program);
        memcpy(code + here(p) - len, code + start, (size_t)len * sizeof(*code));
    }
    if (max == NONE) emit(p, REGEX_FORK, -len);
    if (min == 0) insert(p, start, REGEX_FORK, here(p) - start + 1);
    p->found.has_long_repeat |= min > SHORT_REPEAT_MAX;
}

/* Moves the code from `from` on to the earlier place `to`. */
static void move_forward(struct parser *p, int from, int to) {
    if (here(p) - to > REVERSED_MAX) fail(p, "it is too large");
    if (p->found.error || from == here(p)) return;
    size_t bytes = (size_t)(here(p) - from) * sizeof(struct regex_instruction);
    buf_reserve(&p->program->instructions, bytes);
    struct regex_instruction *code = regex_instructions(p->program);
    memmove(code + to + (here(p) - from), code + to, (size_t)(here(p) - to) * sizeof(*code));
    memcpy(code + to, code + here(p), bytes);
}

/* Replaces the code from `start` on by an assertion. */
static void make_lookaround(struct parser *p, int start, enum regex_operation assertion) {
    struct regex_program *program = p->program;
    size_t offset = (size_t)start * sizeof(struct regex_instruction), index = program->lookaround_count;
    emit(p, REGEX_ACCEPT, 0);
    if (index == REGEX_LOOKAROUNDS_MAX) fail(p, "it is too large");
    if (p->found.error) return;
    struct regex_program look = {.is_utf8 = program->is_utf8,
                                 .looks_around = program->looks_around,
                                 .reads_backwards = p->reads_backwards};
    buf_append(&look.instructions, program->instructions.ptr + offset, program->instructions.len - offset);
    program->lookarounds = mem_realloc(program->lookarounds, ++program->lookaround_count * sizeof(look));
    program->lookarounds[index] = look;
    program->instructions.len = offset;
    emit(p, assertion, (int)index);
}

/* --- sets --- */

static size_t set_count(const struct regex_program *program) {
    return program->sets.len / sizeof(struct regex_set);
}

static int add_set(struct parser *p, struct regex_set set) {
    set.ignores_case = p->mode & IGNORE_CASE;
    set.is_ascii = !(p->mode & UNICODE);
    buf_append(&p->program->sets, &set, sizeof(set));
    return (int)set_count(p->program) - 1;
}

static struct regex_set single(uint32_t character) {
    return (struct regex_set){REGEX_SET_RANGE, .low = character, .high = character};
}

static struct regex_set parse_code_point(struct parser *p, size_t digits) {
    bool has_braces = accept(p, "{");
    const char *start = p->rest.ptr;
    int number = take_number(p, 16, has_braces ? SIZE_MAX : digits);
    bool is_complete = has_braces ? accept(p, "}") : p->is_posix || (size_t)(p->rest.ptr - start) == digits;
    if (!is_complete || number == NONE || number > (p->is_posix ? UINT8_MAX : CHARACTER_MAX) ||
        (number >= 0xd800 && number <= 0xdfff))
        fail(p, "a code point is not valid");
    return single((uint32_t)number);
}

static struct regex_set parse_property(struct parser *p, bool is_negated) {
    struct regex_set set = {0};
    struct slice name = {p->rest.ptr, 1};
    if (take_character(p) == '{') name = take_until(p, "}");
    if (p->properties > PROPERTIES_MAX) return single(0); /* the rest is read only for its syntax */
    if (p->found.error || !regex_set_of_property(&set, name)) fail(p, "a Unicode property is unknown");
    p->properties += set.kind == REGEX_SET_PROPERTY;
    set.is_negated ^= is_negated;
    return set;
}

/* Begins behind the backslash. The caller adds the set, which may own a property. */
static struct regex_set parse_escape(struct parser *p) {
    static const char *const classes[] = {"digit", "space", "word"};
    int index = accept_any(p, "dswDSW");
    if (index != NONE) {
        struct regex_set set = {index % 3 == 1 ? REGEX_SET_SPACE : REGEX_SET_WORD, .is_negated = index >= 3};
        if (!(p->mode & UNICODE))
            regex_set_of_class(&set, slice_of(classes[index % 3]));
        else if (index % 3 == 0)
            regex_set_of_property(&set, SLICE("Nd"));
        return set;
    }
    index = accept_any(p, "aefnrt");
    if (index != NONE) return single((uint8_t)"\a\033\f\n\r\t"[index]);
    if (accept(p, "x")) return parse_code_point(p, 2);
    if (!p->is_posix) {
        if (accept_own(p, "v")) return single('\v');
        if (accept_own(p, "u")) return parse_code_point(p, 4);
        if (accept_own(p, "U")) return parse_code_point(p, 8);
        if (accept_own(p, "p")) return parse_property(p, false);
        if (accept_own(p, "P")) return parse_property(p, true);
    }
    uint32_t c = take_character(p);
    if (c < 0x80 && c != '_' && regex_is_word(c)) fail(p, "an escape is unknown");
    return single(c);
}

/* In POSIX's brackets, a backslash is an ordinary character. */
static struct regex_set parse_member(struct parser *p) {
    struct regex_set set = !p->is_posix && accept(p, "\\") ? parse_escape(p) : single(take_character(p));
    skip_comments(p);
    return set;
}

static void parse_range(struct parser *p) {
    struct regex_set set = parse_member(p);
    if (!is_at(p, "-]") && (p->is_posix || !is_at(p, "--")) && accept(p, "-")) {
        skip_comments(p);
        struct regex_set last = parse_member(p);
        if (set.kind == REGEX_SET_RANGE && last.kind == REGEX_SET_RANGE && set.low <= last.low) {
            set.high = last.low;
        } else {
            add_set(p, last);
            fail(p, "a range is not valid");
        }
    }
    add_set(p, set);
}

static int parse_brackets(struct parser *p) {
    nest(p);
    skip_comments(p);
    int index = add_set(p, (struct regex_set){REGEX_SET_BRACKETS, .is_negated = accept(p, "^")});
    skip_comments(p);
    const char *first = p->rest.ptr; /* a ] there is a member */
    while (!p->is_posix && accept(p, "-"))
        add_set(p, single('-'));
    for (; p->found.error == NULL; skip_comments(p)) {
        if (p->rest.ptr != first && accept(p, "]")) break;
        if (accept_own(p, "[:")) {
            struct regex_set set = {.is_negated = accept(p, "^")};
            if (!regex_set_of_class(&set, take_until(p, ":]"))) fail(p, "a class is unknown");
            add_set(p, set);
        } else if (p->is_posix) {
            if (is_at(p, "[.") || is_at(p, "[=")) fail(p, "collating elements are not supported");
            parse_range(p);
        } else if (accept_own(p, "[")) {
            parse_brackets(p);
        } else if (accept_own(p, "&&") || accept_own(p, "--") || accept_own(p, "~~")) {
            char sign = p->rest.ptr[-1];
            add_set(p, (struct regex_set){.kind = sign == '&'   ? REGEX_SET_AND
                                                  : sign == '-' ? REGEX_SET_MINUS
                                                                : REGEX_SET_XOR});
        } else {
            parse_range(p);
        }
    }
    regex_sets(p->program)[index].members = set_count(p->program) - (size_t)index - 1;
    p->nesting--;
    return index;
}

static struct regex_set dot(unsigned mode) {
    if (mode & DOT_ALL) return (struct regex_set){REGEX_SET_RANGE, .high = CHARACTER_MAX};
    return (struct regex_set){REGEX_SET_RANGES, .is_negated = true,
                              .ranges = mode & CRLF ? "\n\n\r\r" : "\n\n"};
}

/* --- expressions --- */

static void parse_alternatives(struct parser *p);

static void parse_modes(struct parser *p) {
    for (bool is_on = true; p->rest.len && !is_at(p, ":") && !is_at(p, ")");) {
        int bit = accept_any(p, p->is_posix ? "ims" : MODE_LETTERS);
        if (bit != NONE)
            p->mode = is_on ? p->mode | 1u << bit : p->mode & ~(1u << bit);
        else if (accept(p, "-"))
            is_on = false;
        else if (p->is_posix && accept_own(p, "n"))
            p->mode = is_on ? p->mode & ~(unsigned)DOT_ALL : p->mode | DOT_ALL;
        else if (accept_any(p, "rU") == NONE)
            fail(p, "a kind of group is unknown");
    }
}

/* False: it only changes the modes, for the rest of the enclosing group. */
static bool parse_group(struct parser *p) {
    unsigned mode = p->mode;
    int start = here(p), assertion = NONE;
    bool reads_backwards = p->reads_backwards, looks_ahead = accept(p, "?=") || accept(p, "?!");
    if (looks_ahead || accept(p, "?<=") || accept(p, "?<!")) {
        assertion = p->rest.ptr[-1] == '=' ? REGEX_LOOK : REGEX_LOOK_NOT;
        p->reads_backwards = looks_ahead;
    } else if (is_at(p, "?<*") || (is_at(p, "?R)") && here(p) > 0)) {
        fail(p, "a kind of group is unknown"); /* PCRE2's non-atomic lookbehind, and its recursion */
    } else if (accept(p, "?<") || accept(p, "?P<")) {
        take_until(p, ">");
    } else if (accept(p, "?")) {
        parse_modes(p);
        if (take_character(p) == ')') return false;
    }
    nest(p);
    parse_alternatives(p);
    if (!accept(p, ")")) fail(p, "a closing parenthesis is missing");
    if (assertion != NONE) make_lookaround(p, start, (enum regex_operation)assertion);
    p->reads_backwards = reads_backwards;
    p->nesting--;
    p->mode = mode;
    return true;
}

static int accept_word_edges(struct parser *p) {
    if (accept_own(p, "<") || accept_own(p, "b{start}")) return REGEX_WORD_START;
    if (accept_own(p, ">") || accept_own(p, "b{end}")) return REGEX_WORD_END;
    if (accept_own(p, "b{start-half}")) return REGEX_WORD_START | REGEX_OUTSIDE_WORD;
    if (accept_own(p, "b{end-half}")) return REGEX_WORD_END | REGEX_OUTSIDE_WORD;
    if (accept(p, "b")) return REGEX_WORD_START | REGEX_WORD_END;
    return accept(p, "B") ? REGEX_INSIDE_WORD | REGEX_OUTSIDE_WORD : 0;
}

/* A repeat behind \E applies to the last quoted character, whose place is returned. */
static int parse_escaped_atom(struct parser *p) {
    int start = here(p), edges = accept_word_edges(p);
    if (edges) {
        emit(p, p->mode & UNICODE ? REGEX_WORD_EDGE : REGEX_ASCII_WORD_EDGE, edges);
    } else if (accept(p, "A")) {
        emit(p, REGEX_TEXT_START, 0);
    } else if (accept(p, "z")) {
        emit(p, REGEX_TEXT_END, 0);
    } else if (accept(p, "Q")) {
        p->found.is_ambiguous |= p->reads_backwards; /* its characters are not reversed */
        while (p->rest.len && !accept(p, "\\E")) {
            start = here(p);
            emit(p, REGEX_READ, add_set(p, single(take_character(p))));
        }
    } else {
        emit(p, REGEX_READ, add_set(p, parse_escape(p)));
    }
    return start;
}

/* Returns the start of the code that a following repeat applies to, or NONE. */
static int parse_atom(struct parser *p) {
    int start = here(p);
    if (is_at(p, "*") || is_at(p, "+") || is_at(p, "?") || is_at(p, "{")) {
        if (!p->is_posix) fail(p, "a repeat follows nothing");
        return start;
    }
    uint32_t c = take_character(p);
    switch (c) {
    case '(': return parse_group(p) ? start : NONE;
    case '\\': return parse_escaped_atom(p);
    case '[': emit(p, REGEX_READ, parse_brackets(p)); break;
    case '.': emit(p, REGEX_READ, add_set(p, dot(p->mode))); break;
    case '^': emit(p, p->mode & MULTI_LINE ? REGEX_LINE_START : REGEX_TEXT_START, !!(p->mode & CRLF)); break;
    case '$': emit(p, p->mode & MULTI_LINE ? REGEX_LINE_END : REGEX_TEXT_END, !!(p->mode & CRLF)); break;
    default: emit(p, REGEX_READ, add_set(p, single(c)));
    }
    return start;
}

static int parse_count(struct parser *p) {
    p->found.has_own_syntax |= is_at(p, " ") || is_at(p, ",");
    skip_spaces(p);
    int count = take_number(p, 10, SIZE_MAX);
    skip_spaces(p);
    return count;
}

/* Whether the rest of a bound consists of TRE's limits and costs of errors. */
static bool is_approximate(struct parser *p) {
    bool has_sign = false;
    for (int index; (index = accept_any(p, "~+-#<0123456789ids, ")) != NONE;)
        has_sign |= index < 5;
    return has_sign && is_at(p, "}");
}

static void parse_bound(struct parser *p, int start) {
    int min = parse_count(p), max = min;
    if (accept(p, ",")) {
        if (min == NONE) min = 0;
        max = parse_count(p);
    }
    if (min != NONE && (max == NONE || min <= max) && accept(p, "}")) {
        repeat(p, start, min, max);
    } else if (p->is_posix && is_approximate(p)) {
        p->found.has_no_fallback = p->found.has_own_syntax = true;
        fail(p, "approximate matching is not supported");
    } else {
        fail(p, "a repeat is not valid");
    }
}

static void parse_repeats(struct parser *p, int start) {
    for (unsigned count = 0; count <= STACKED_REPEATS_MAX; count++) {
        skip_comments(p);
        if (accept(p, "*"))
            repeat(p, start, 0, NONE);
        else if (accept(p, "+"))
            repeat(p, start, 1, NONE);
        else if (accept(p, "?"))
            repeat(p, start, 0, 1);
        else if (accept(p, "{"))
            parse_bound(p, start);
        else
            return;
        p->found.is_ambiguous |= count > 0;
        if (!accept(p, "?") && p->is_posix && (is_at(p, "+") || is_at(p, "*"))) break;
    }
    fail(p, "a repeat is repeated");
}

/* POSIX takes a ) outside all groups for an ordinary character. */
static void parse_sequence(struct parser *p) {
    int first = here(p);
    for (skip_comments(p); p->rest.len && !is_at(p, "|"); skip_comments(p)) {
        if (is_at(p, ")") && (p->nesting || !p->is_posix)) return;
        int atom = here(p), start = parse_atom(p);
        if (start != NONE) parse_repeats(p, start);
        if (p->reads_backwards) move_forward(p, atom, first);
    }
}

/* Until the end is known, each jump to it holds the place of the previous one. */
static void parse_alternatives(struct parser *p) {
    int jump = NONE;
    for (int start = here(p);; start = here(p)) {
        parse_sequence(p);
        if (!accept(p, "|")) break;
        insert(p, start, REGEX_FORK, here(p) - start + 2);
        emit(p, REGEX_JUMP, jump);
        jump = here(p) - 1;
    }
    while (jump != NONE && p->found.error == NULL) {
        int previous = regex_instructions(p->program)[jump].argument;
        regex_instructions(p->program)[jump].argument = here(p) - jump;
        jump = previous;
    }
}

struct regex_findings regex_parse(struct regex_program *program, struct slice pattern, unsigned flags) {
    struct parser p = {program, pattern, .is_posix = flags & REGEX_POSIX};
    p.mode = (p.is_posix ? DOT_ALL : UNICODE) | (flags & REGEX_IGNORE_CASE ? IGNORE_CASE : 0);
    program->is_utf8 = !p.is_posix;
    if (pattern.len > REGEX_PATTERN_BYTES_MAX) fail(&p, "it is too large");
    parse_alternatives(&p);
    if (p.rest.len) fail(&p, "an opening parenthesis is missing");
    if (p.properties > PROPERTIES_MAX) {
        fail(&p, "it has too many properties");
        p.found.has_no_fallback |= p.found.is_ambiguous && program->lookaround_count == 0;
    }
    emit(&p, REGEX_ACCEPT, 0);
    for (unsigned i = 0; i < program->lookaround_count; i++)
        program->lookarounds[i].sets = program->sets;
    return p.found;
}

void regex_program_deinit(struct regex_program *program) {
    for (size_t i = 0; i < set_count(program); i++)
        if (regex_sets(program)[i].kind == REGEX_SET_PROPERTY)
            regex_property_destroy(&regex_sets(program)[i].property);
    buf_deinit(&program->sets);
    buf_deinit(&program->instructions);
    for (unsigned i = 0; i < program->lookaround_count; i++)
        buf_deinit(&program->lookarounds[i].instructions);
    mem_free(program->lookarounds);
    *program = (struct regex_program){0};
}
