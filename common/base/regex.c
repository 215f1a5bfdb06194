/* Chooses one of two engines.
 *
 *      pattern ─► regex_parse ─► program ─► regex_automaton     linear in the subject
 *                      └─ not understood ─► regex_backtrack     PCRE2: backreferences and more
 *
 * Lookaround is PCRE2's syntax, so PCRE2 must accept such a pattern too. It gets the subjects that are too
 * long for the automaton to mark. */
#include "common/base/regex.h"
#include "common/base/mem.h"
#include "common/base/regex_automaton.h"
#include "common/base/regex_backtrack.h"

#define CACHE_BYTES_MAX  ((size_t)1 << 20)
#define MARKED_BYTES_MAX ((size_t)8 << 20)

struct regex {
    struct regex_program program;
    struct regex_automaton *automaton;     /* owned; it borrows the program */
    struct regex_backtracker *backtracker; /* owned */
    struct buf postponed;                  /* a pattern for the backtracker, until the first search */
    unsigned flags;
    size_t unpaid_steps; /* of compiling */
};

static bool prepare_backtracker(struct regex *r, struct slice pattern, struct buf *error) {
    size_t steps = r->flags & REGEX_POSIX ? 0 : regex_backtracker_case_steps(pattern);
    r->unpaid_steps += steps;
    if (steps)
        buf_append_slice(&r->postponed, pattern);
    else
        r->backtracker = regex_backtracker_create(pattern, r->flags, error);
    return steps || r->backtracker;
}

struct regex *regex_create(struct slice pattern, unsigned flags, unsigned others, struct buf *error) {
    struct regex *r = mem_zalloc(sizeof(*r));
    struct regex_findings found = regex_parse(&r->program, pattern, flags);
    struct buf reason = {0};
    r->flags = flags;
    r->unpaid_steps = found.steps;
    bool looks = r->program.lookaround_count > 0;
    bool backtracks =
        found.error ? !found.has_no_fallback : looks || (found.has_long_repeat && !found.has_own_syntax);
    bool is_prepared = backtracks && prepare_backtracker(r, pattern, &reason);
    if (is_prepared && (found.error || found.has_long_repeat || found.is_ambiguous)) {
        regex_program_deinit(&r->program);
    } else if (found.error == NULL && is_prepared == looks) {
        r->automaton = regex_automaton_create(&r->program, CACHE_BYTES_MAX / (others + 1));
    } else {
        if (error && found.error && found.has_own_syntax)
            buf_printf(error, REGEX_ERR_INVALID ": %s", found.error);
        else if (error)
            buf_append_slice(error, buf_slice(&reason));
        regex_destroy(&r);
    }
    buf_deinit(&reason);
    return r;
}

void regex_destroy(struct regex **regex) {
    struct regex *r = *regex;
    if (r == NULL) return;
    regex_automaton_destroy(&r->automaton);
    regex_backtracker_destroy(&r->backtracker);
    regex_program_deinit(&r->program);
    buf_deinit(&r->postponed);
    mem_free(r);
    *regex = NULL;
}

enum regex_result regex_search(struct regex *regex, struct slice subject, int64_t *steps) {
    *steps -= (int64_t)regex->unpaid_steps;
    if (*steps < 0) return REGEX_LIMIT_REACHED;
    regex->unpaid_steps = 0;
    if (regex->postponed.len) {
        regex->backtracker = regex_backtracker_create(buf_slice(&regex->postponed), regex->flags, NULL);
        buf_deinit(&regex->postponed);
    }
    if (regex->automaton &&
        (regex->program.lookaround_count == 0 || (regex->backtracker && subject.len <= MARKED_BYTES_MAX)))
        return regex_automaton_search(regex->automaton, subject, steps);
    return regex->backtracker ? regex_backtracker_search(regex->backtracker, subject, steps) : REGEX_INVALID;
}
