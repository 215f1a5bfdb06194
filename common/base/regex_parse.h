/* Compiles a regular expression into the program of a nondeterministic automaton. */
#ifndef TORC_BASE_REGEX_PARSE_H
#define TORC_BASE_REGEX_PARSE_H

#include "common/base/buf.h"
#include "common/base/regex_set.h"
#include "common/base/regex_types.h"

#define REGEX_INSTRUCTIONS_MAX 32768
#define REGEX_LOOKAROUNDS_MAX  16

enum regex_operation {
    REGEX_READ, /* a character of the set whose index is the argument */
    REGEX_JUMP, /* by the argument */
    REGEX_FORK, /* goes on, and also jumps */
    REGEX_ACCEPT,
    /* Assertions: */
    REGEX_LOOK, /* the lookaround whose index is the argument matches here */
    REGEX_LOOK_NOT,
    REGEX_TEXT_START,
    REGEX_TEXT_END,
    REGEX_LINE_START, /* with the argument 1, CR and CR LF also end a line */
    REGEX_LINE_END,
    REGEX_WORD_EDGE, /* the argument is a sum of enum regex_edges */
    REGEX_ASCII_WORD_EDGE,
};
enum regex_edges { REGEX_OUTSIDE_WORD = 1, REGEX_WORD_START = 2, REGEX_WORD_END = 4, REGEX_INSIDE_WORD = 8 };

struct regex_instruction {
    unsigned operation : 8;
    signed argument : 24;
};

struct regex_program {
    struct buf instructions, sets;
    bool is_utf8;
    bool looks_around; /* it has assertions about lines or words */
    /* Each lookaround is a further program, which borrows the sets. Inner ones come first. */
    struct regex_program *lookarounds;
    unsigned lookaround_count;
    bool reads_backwards; /* a lookahead: so one pass finds all places where a match begins */
};

struct regex_findings {
    const char *error;    /* NULL: the program is complete */
    bool has_own_syntax;  /* PCRE2 would read the pattern differently */
    bool has_no_fallback; /* the error is final, since PCRE2 would misread the pattern, as TRE's a{~1} */
    bool has_long_repeat; /* such as .{5000}, whose states take quadratic memory */
    bool is_ambiguous;    /* such as a++ or \<, which beside a lookaround have PCRE2's meaning */
    size_t steps;
};

/* The program starts zeroed, and needs regex_program_deinit even after an error. */
struct regex_findings regex_parse(struct regex_program *program, struct slice pattern, unsigned flags);
void regex_program_deinit(struct regex_program *program);

static inline struct regex_instruction *regex_instructions(const struct regex_program *program) {
    return (struct regex_instruction *)(void *)program->instructions.ptr;
}
static inline int regex_instruction_count(const struct regex_program *program) {
    return (int)(program->instructions.len / sizeof(struct regex_instruction));
}
static inline struct regex_set *regex_sets(const struct regex_program *program) {
    return (struct regex_set *)(void *)program->sets.ptr;
}

#endif
