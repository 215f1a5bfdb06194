/* A deterministic automaton that is built as the subjects need it. A state is a set of threads, which are
 * places in the program, and the kind of the previous character. Threads wait just behind the character that
 * they have read, because assertions also depend on the next one.
 *
 * A known transition costs one lookup, and a new one at most a pass over the program. A full cache is
 * emptied.
 *
 * Each lookaround has an automaton of its own, which first marks all places of the subject where it matches.
 * A state also has the marks of its place. Where they change, they are read like a character. */
#include "common/base/regex_automaton.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/base/unicode.h"

#define BYTES_PER_STEP        8
#define TRANSITION_STEPS      2
#define STATE_STEPS           8
#define BUCKETS               256
#define WIDE_SLOTS            4096
#define WIDE_MISSES_MIN       32 /* before those slots are allocated */
#define END_OF_TEXT           UINT32_MAX
#define MARKS                 (1u << 24) /* plus the marks, as a character */
#define MARKED_BYTES_PER_STEP 4

/* Where a transition leads. States are numbered from START. */
enum { UNKNOWN, MATCHED, FAILED, START };

enum kind { EDGE, LINE_FEED, CARRIAGE_RETURN, OTHER, WORD, ASCII_WORD, ANY_CHARACTER };

/* What a state has besides its threads. */
struct context {
    uint16_t marks;
    uint8_t before;   /* enum kind */
    bool had_matched; /* a lookaround, before the previous character */
};
static_assert(REGEX_LOOKAROUNDS_MAX <= 16, "each lookaround has a bit in the marks");

struct state {
    uint16_t next[256], at_end; /* in UTF-8, only ASCII uses `next` */
    uint16_t same_bucket, thread_count;
    struct context context;
    uint32_t hash, first_thread;
};

/* For a character of several bytes, and for marks. */
struct wide_transition {
    uint32_t character;
    uint16_t from, to;
};

struct regex_automaton {
    const struct regex_program *program;
    bool is_anchored;              /* a match can begin only at the start */
    uint16_t own_mark, used_marks; /* of a lookaround; of those that the program asserts */
    struct regex_automaton *lookarounds[REGEX_LOOKAROUNDS_MAX]; /* owned */
    size_t cache_bytes_max, wide_misses;
    struct buf states, threads;
    struct wide_transition *wide; /* owned, or NULL */
    uint16_t buckets[BUCKETS];
    /* The threads of the transition that is being computed, as a sparse set: */
    size_t count;
    uint16_t *index_of; /* by thread; it lies behind `list` */
    uint16_t list[];
};
static_assert(REGEX_INSTRUCTIONS_MAX <= UINT16_MAX, "a thread has 16 bits");

/* --- threads --- */

static bool has_thread(const struct regex_automaton *a, int thread) {
    return a->index_of[thread] < a->count && a->list[a->index_of[thread]] == thread;
}

static void add_thread(struct regex_automaton *a, int thread) {
    if (has_thread(a, thread)) return;
    a->index_of[thread] = (uint16_t)a->count;
    a->list[a->count++] = (uint16_t)thread;
}

static enum kind kind_of(const struct regex_program *program, uint32_t c) {
    if (c == END_OF_TEXT) return EDGE;
    if (!program->looks_around) return OTHER;
    if (regex_is_word(c)) return c < 0x80 ? ASCII_WORD : WORD;
    return c == '\n' ? LINE_FEED : c == '\r' ? CARRIAGE_RETURN : OTHER;
}

static bool holds(struct regex_instruction assertion, unsigned marks, enum kind before, enum kind after) {
    if (before == ANY_CHARACTER) return assertion.operation != REGEX_TEXT_START;
    switch (assertion.operation) {
    case REGEX_LOOK: return marks >> assertion.argument & 1;
    case REGEX_LOOK_NOT: return !(marks >> assertion.argument & 1);
    case REGEX_TEXT_START: return before == EDGE;
    case REGEX_TEXT_END: return after == EDGE;
    case REGEX_WORD_EDGE: return assertion.argument >> (2 * (before >= WORD) + (after >= WORD)) & 1;
    case REGEX_ASCII_WORD_EDGE:
        return assertion.argument >> (2 * (before == ASCII_WORD) + (after == ASCII_WORD)) & 1;
    default: {
        enum kind outer = assertion.operation == REGEX_LINE_START ? before : after;
        if (!assertion.argument) return outer <= LINE_FEED;
        return outer <= CARRIAGE_RETURN && !(before == CARRIAGE_RETURN && after == LINE_FEED);
    }
    }
}

/* Adds all threads that are reached without reading. True: one of them accepts. */
static bool spread(struct regex_automaton *a, unsigned marks, enum kind before, enum kind after) {
    bool accepts = false;
    for (size_t i = 0; i < a->count; i++) {
        int thread = a->list[i];
        struct regex_instruction instruction = regex_instructions(a->program)[thread];
        switch (instruction.operation) {
        case REGEX_READ: break;
        case REGEX_ACCEPT: accepts = true; break;
        case REGEX_JUMP: add_thread(a, thread + instruction.argument); break;
        case REGEX_FORK:
            add_thread(a, thread + 1);
            add_thread(a, thread + instruction.argument);
            break;
        default:
            if (holds(instruction, marks, before, after)) add_thread(a, thread + 1);
        }
    }
    return accepts;
}

/* Keeps the threads that read the character, and advances them. */
static void read_character(struct regex_automaton *a, uint32_t c, int64_t *steps) {
    size_t count = a->count;
    a->count = 0;
    for (size_t i = 0; i < count && *steps >= 0; i++) {
        struct regex_instruction instruction = regex_instructions(a->program)[a->list[i]];
        if (instruction.operation == REGEX_READ &&
            regex_set_has(regex_sets(a->program) + instruction.argument, c, steps))
            add_thread(a, a->list[i] + 1);
    }
}

/* --- states --- */

static struct state *state_at(const struct regex_automaton *a, size_t number) {
    return (struct state *)(void *)a->states.ptr + (number - START);
}

static const uint16_t *threads_of(const struct regex_automaton *a, const struct state *s) {
    return (const uint16_t *)(const void *)(a->threads.ptr + s->first_thread);
}

static uint16_t add_state(struct regex_automaton *a, const uint16_t *threads, size_t count,
                          struct context context, uint32_t hash) {
    size_t number = START + a->states.len / sizeof(struct state);
    must(number <= UINT16_MAX);
    buf_reserve(&a->states, sizeof(struct state));
    a->states.len += sizeof(struct state);
    *state_at(a, number) = (struct state){.same_bucket = a->buckets[hash % BUCKETS],
                                          .thread_count = (uint16_t)count,
                                          .context = context,
                                          .hash = hash,
                                          .first_thread = (uint32_t)a->threads.len};
    buf_append(&a->threads, threads, count * sizeof(*threads));
    return a->buckets[hash % BUCKETS] = (uint16_t)number;
}

static void empty_cache(struct regex_automaton *a) {
    a->states.len = a->threads.len = a->wide_misses = 0;
    mem_free(a->wide);
    a->wide = NULL;
    memset(a->buckets, 0, sizeof(a->buckets));
    add_state(a, &(uint16_t){0}, 1, (struct context){.before = EDGE}, 0);
}

/* Finds or adds the state of the current threads, whatever their order. */
static uint16_t current_state(struct regex_automaton *a, struct context context, int64_t *steps) {
    uint32_t hash = context.before + 7u * context.marks;
    for (size_t i = 0; i < a->count; i++) {
        uint64_t mixed = a->list[i] * (uint64_t)0x9e3779b97f4a7c15u;
        hash += (uint32_t)(mixed * (mixed >> 32) >> 32);
    }
    for (uint16_t number = a->buckets[hash % BUCKETS]; number; number = state_at(a, number)->same_bucket) {
        const struct state *s = state_at(a, number);
        --*steps;
        if (s->hash != hash || memcmp(&s->context, &context, sizeof(context)) != 0 ||
            s->thread_count != a->count)
            continue;
        size_t same = 0;
        while (same < a->count && has_thread(a, threads_of(a, s)[same]))
            same++;
        if (same == a->count) return number;
    }
    *steps -= STATE_STEPS;
    return add_state(a, a->list, a->count, context, hash);
}

/* --- transitions --- */

static bool is_wide(const struct regex_automaton *a, uint32_t c) {
    return c >= (a->program->is_utf8 ? 0x80 : MARKS);
}

static struct wide_transition *wide_slot(const struct regex_automaton *a, size_t from, uint32_t c) {
    return &a->wide[(c + from * 157) % WIDE_SLOTS]; /* an alphabet fits between two states */
}

static void remember(struct regex_automaton *a, size_t from, uint32_t c, uint16_t to) {
    if (c == END_OF_TEXT)
        state_at(a, from)->at_end = to;
    else if (!is_wide(a, c))
        state_at(a, from)->next[c] = to;
    else if (a->wide)
        *wide_slot(a, from, c) = (struct wide_transition){c, (uint16_t)from, to};
    else if (++a->wide_misses == WIDE_MISSES_MIN)
        a->wide = mem_zalloc(WIDE_SLOTS * sizeof(*a->wide));
}

/* UNKNOWN: the steps have run out. The numbers of all other states may become invalid. */
static uint16_t compute_transition(struct regex_automaton *a, size_t from, uint32_t c, int64_t *steps) {
    const struct state *s = state_at(a, from);
    struct context context = s->context;
    bool is_marks = c >= MARKS && c != END_OF_TEXT;
    a->count = 0;
    for (size_t i = 0; i < s->thread_count; i++)
        add_thread(a, threads_of(a, s)[i]);
    if (is_marks) {
        context.marks = (uint16_t)c;
    } else {
        enum kind kind = kind_of(a->program, c), sides[] = {context.before, kind};
        bool is_reversed = a->program->reads_backwards;
        context.had_matched = spread(a, context.marks, sides[is_reversed], sides[!is_reversed]);
        context.before = (uint8_t)kind;
    }
    uint16_t to = context.had_matched && (a->own_mark == 0 || c == END_OF_TEXT) ? MATCHED : FAILED;
    *steps -= TRANSITION_STEPS + (int64_t)a->count;
    bool is_full = a->states.len + a->threads.len > a->cache_bytes_max;
    if (is_full) empty_cache(a);
    if (to != MATCHED && c != END_OF_TEXT) {
        if (!is_marks) read_character(a, c, steps);
        if (*steps < 0) return UNKNOWN;
        if (!a->is_anchored) add_thread(a, 0);
        if (a->count) to = current_state(a, context, steps);
    }
    if (!is_full) remember(a, from, c, to);
    return to;
}

static uint16_t follow(struct regex_automaton *a, size_t from, uint32_t c, int64_t *steps) {
    uint16_t to = UNKNOWN;
    if (c == END_OF_TEXT)
        to = state_at(a, from)->at_end;
    else if (!is_wide(a, c))
        to = state_at(a, from)->next[c];
    else if (a->wide && wide_slot(a, from, c)->character == c && wide_slot(a, from, c)->from == from)
        to = wide_slot(a, from, c)->to;
    return to != UNKNOWN ? to : compute_transition(a, from, c, steps);
}

/* --- searching --- */

/* Moves *at over one character, in the direction of the program. */
static uint32_t take_character(const struct regex_automaton *a, struct slice subject, size_t *at) {
    bool is_reversed = a->program->reads_backwards;
    if (*at == (is_reversed ? 0 : subject.len)) return END_OF_TEXT;
    size_t start = is_reversed ? --*at : (*at)++;
    if (!is_wide(a, (uint8_t)subject.ptr[start])) return (uint8_t)subject.ptr[start];
    while (is_reversed && start && (subject.ptr[start] & 0xc0) == 0x80)
        start--;
    struct slice rest = {subject.ptr + start, subject.len - start};
    uint32_t c = unicode_next(&rest);
    *at = is_reversed ? start : subject.len - rest.len;
    return c;
}

/* This and the next two functions return where the last transition has led. */
static size_t run_with_marks(struct regex_automaton *a, struct slice subject, uint16_t *marks,
                             int64_t *steps) {
    size_t state = START, at = a->program->reads_backwards ? subject.len : 0, count = 0;
    for (; state >= START; count++) {
        uint16_t *here = &marks[at];
        if ((*here & a->used_marks) != state_at(a, state)->context.marks)
            state = follow(a, state, MARKS + (*here & a->used_marks), steps);
        if (state >= START) state = follow(a, state, take_character(a, subject, &at), steps);
        if (state >= START ? state_at(a, state)->context.had_matched : state == MATCHED) *here |= a->own_mark;
    }
    *steps -= 1 + (int64_t)(count / MARKED_BYTES_PER_STEP);
    return state;
}

static size_t run_with_lookarounds(struct regex_automaton *a, struct slice subject, int64_t *steps) {
    uint16_t *marks = mem_zalloc((subject.len + 1) * sizeof(*marks));
    for (unsigned i = 0; i < a->program->lookaround_count && *steps >= 0; i++)
        run_with_marks(a->lookarounds[i], subject, marks, steps);
    size_t state = *steps < 0 ? UNKNOWN : run_with_marks(a, subject, marks, steps);
    mem_free(marks);
    return state;
}

static size_t run(struct regex_automaton *a, struct slice subject, int64_t *steps) {
    size_t state = START, at = 0;
    while (at < subject.len && state >= START) {
        const uint16_t *next = state_at(a, state)->next;
        size_t to = next[(uint8_t)subject.ptr[at++]];
        while (to == state && at < subject.len) /* these lookups need not wait for each other */
            to = next[(uint8_t)subject.ptr[at++]];
        if (to == UNKNOWN) {
            size_t place = at - 1;
            to = follow(a, state, take_character(a, subject, &place), steps);
            at = place;
        }
        state = to;
    }
    *steps -= 1 + (int64_t)(at / BYTES_PER_STEP);
    return state >= START ? follow(a, state, END_OF_TEXT, steps) : state;
}

enum regex_result regex_automaton_search(struct regex_automaton *a, struct slice subject, int64_t *steps) {
    size_t state =
        a->program->lookaround_count ? run_with_lookarounds(a, subject, steps) : run(a, subject, steps);
    return *steps < 0 ? REGEX_LIMIT_REACHED : state == MATCHED ? REGEX_MATCH : REGEX_NO_MATCH;
}

struct regex_automaton *regex_automaton_create(const struct regex_program *program, size_t cache_bytes_max) {
    size_t len = (size_t)regex_instruction_count(program);
    struct regex_automaton *a = mem_zalloc(sizeof(*a) + 2 * len * sizeof(*a->list));
    a->program = program;
    a->cache_bytes_max = cache_bytes_max / (1 + program->lookaround_count);
    a->index_of = a->list + len;
    add_thread(a, 0);
    a->is_anchored = !spread(a, 0, ANY_CHARACTER, ANY_CHARACTER);
    for (size_t i = 0; i < a->count; i++)
        a->is_anchored &= regex_instructions(program)[a->list[i]].operation != REGEX_READ;
    for (const struct regex_instruction *i = regex_instructions(program); len--; i++)
        if (i->operation == REGEX_LOOK || i->operation == REGEX_LOOK_NOT)
            a->used_marks |= (uint16_t)(1 << i->argument);
    for (unsigned i = 0; i < program->lookaround_count; i++) {
        a->lookarounds[i] = regex_automaton_create(&program->lookarounds[i], a->cache_bytes_max);
        a->lookarounds[i]->own_mark = (uint16_t)(1 << i);
        a->lookarounds[i]->is_anchored = false;
    }
    buf_reserve(&a->states, 12 * sizeof(struct state));
    empty_cache(a);
    return a;
}

void regex_automaton_destroy(struct regex_automaton **automaton) {
    struct regex_automaton *a = *automaton;
    if (a == NULL) return;
    for (unsigned i = 0; i < a->program->lookaround_count; i++)
        regex_automaton_destroy(&a->lookarounds[i]);
    buf_deinit(&a->states);
    buf_deinit(&a->threads);
    mem_free(a->wide);
    mem_free(a);
    *automaton = NULL;
}
