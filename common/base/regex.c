/* PCRE2's own match limit starts anew at each position of the subject, and a command may search many
 * subjects. So the work is counted here, in a callout before each item of the pattern. */
#include "common/base/regex.h"
#include "common/base/mem.h"
#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#define PATTERN_BYTES_MAX    ((size_t)32 << 10)
#define HEAP_KIB_MAX         (16 << 10)
#define BYTES_PER_STEP       8
#define FRAME_BYTES_PER_STEP 256 /* backtracking copies a frame, which has room for every group */
#define CLASS_BYTES_PER_PASS 16  /* each character is compared with all ranges of a class */
#define CHEAP_STEPS_MAX      512 /* a longer search may leave many frames allocated */

struct regex {
    pcre2_code *code;
    size_t item_steps;
    pcre2_match_context *context;
    pcre2_match_data *match;
    int64_t steps;      /* left for the current search */
    size_t position;    /* in the subject, at the last callout */
    size_t passes;      /* what a byte costs in the item of that callout */
    uint16_t repeats[]; /* by offset in the pattern: the n of an item with {n} or {n,m} */
};

static void *allocate(size_t size, void *unused) {
    return mem_alloc(size);
}

static void release(void *ptr, void *unused) {
    mem_free(ptr);
}

/* A repeat that fails does not show how far it came, so its minimum is paid in advance. */
static int count_step(pcre2_callout_block *block, void *arg) {
    struct regex *r = arg;
    size_t scanned = block->current_position > r->position ? block->current_position - r->position : 0;
    r->position = block->current_position;
    size_t left = block->subject_length - r->position, repeats = r->repeats[block->pattern_position];
    size_t bytes = scanned * r->passes;
    r->passes = 1 + block->next_item_length / CLASS_BYTES_PER_PASS;
    bytes += (1 + (repeats < left ? repeats : left)) * r->passes;
    r->steps -= (int64_t)(r->item_steps + bytes / BYTES_PER_STEP);
    return r->steps < 0 ? PCRE2_ERROR_MATCHLIMIT : 0;
}

struct source {
    struct regex *regex;
    struct slice pattern;
};

static int note_repeats(pcre2_callout_enumerate_block *block, void *arg) {
    const struct source *s = arg;
    const char *text = s->pattern.ptr;
    size_t start = block->pattern_position, end = start + block->next_item_length;
    if (end > s->pattern.len) end = s->pattern.len;
    for (size_t i = start + 1; i < end && text[start] != ')'; i++) { /* a group has callouts within */
        if (text[i] != '{' || (i > start + 1 && memcmp(text + i - 2, "\\x", 2) == 0)) continue;
        uint16_t count = 0;
        while (i + 1 < end && text[i + 1] >= '0' && text[i + 1] <= '9')
            count = (uint16_t)(count * 10 + (text[++i] - '0'));
        if (count > s->regex->repeats[start]) s->regex->repeats[start] = count;
    }
    return 0;
}

static bool may_ignore_case(struct slice pattern) {
    bool in_options = false;
    for (size_t i = 1; i < pattern.len; i++) {
        char c = pattern.ptr[i];
        if (in_options && c == 'i') return true;
        in_options = in_options ? c >= 'A' && c <= 'z' : c == '?' && pattern.ptr[i - 1] == '(';
    }
    return false;
}

/* An upper bound for the code point that is written at an offset, or 0 if it is small. */
static size_t code_point_bound(struct slice pattern, size_t at) {
    const unsigned char *text = (const unsigned char *)pattern.ptr;
    while (at + 1 < pattern.len && (text[at] == ' ' || text[at] == '\t')) /* (?xx) ignores these */
        at++;
    if (text[at] == '\\' && at + 1 < pattern.len && strchr("xoNQE", text[++at])) return 0x110000;
    return text[at] < 0x80 ? 0 : text[at] < 0xe0 ? 0x800 : text[at] < 0xf0 ? 0x10000 : 0x110000;
}

size_t regex_case_steps(struct slice pattern) {
    if (!may_ignore_case(pattern)) return 0;
    size_t steps = 0;
    for (size_t i = 1; i < pattern.len; i++)
        if (pattern.ptr[i - 1] == '-') steps += code_point_bound(pattern, i);
    return steps;
}

static pcre2_code *compile(struct slice pattern, unsigned flags, pcre2_general_context *memory, int *error) {
    uint32_t options = PCRE2_AUTO_CALLOUT | PCRE2_DOLLAR_ENDONLY | PCRE2_NEVER_BACKSLASH_C |
                       (flags & REGEX_UTF8 ? PCRE2_UTF | PCRE2_UCP : PCRE2_NEVER_UTF);
    pcre2_compile_context *context = pcre2_compile_context_create(memory);
    pcre2_set_max_pattern_length(context, PATTERN_BYTES_MAX);
    size_t offset;
    pcre2_code *code = pcre2_compile((PCRE2_SPTR)(pattern.len ? pattern.ptr : ""), pattern.len, options,
                                     error, &offset, context);
    pcre2_compile_context_free(context);
    return code;
}

struct regex *regex_create(struct slice pattern, unsigned flags, struct buf *error) {
    pcre2_general_context *memory = pcre2_general_context_create(allocate, release, NULL);
    int reason;
    pcre2_code *code = compile(pattern, flags, memory, &reason);
    struct regex *r = NULL;
    if (code) {
        size_t frame_bytes = 0;
        pcre2_pattern_info(code, PCRE2_INFO_FRAMESIZE, &frame_bytes);
        r = mem_zalloc(sizeof(*r) + (pattern.len + 1) * sizeof(r->repeats[0]));
        *r = (struct regex){.code = code,
                            .item_steps = 2 + frame_bytes / FRAME_BYTES_PER_STEP,
                            .context = pcre2_match_context_create(memory),
                            .match = pcre2_match_data_create(1, memory)};
        pcre2_callout_enumerate(code, note_repeats, &(struct source){r, pattern});
        pcre2_set_heap_limit(r->context, HEAP_KIB_MAX);
        pcre2_set_callout(r->context, count_step, r);
    } else if (error) {
        PCRE2_UCHAR text[256];
        pcre2_get_error_message(reason, text, sizeof(text));
        buf_append_str(error, (const char *)text);
    }
    pcre2_general_context_free(memory);
    return r;
}

void regex_destroy(struct regex **regex) {
    struct regex *r = *regex;
    if (r == NULL) return;
    pcre2_match_data_free(r->match);
    pcre2_match_context_free(r->context);
    pcre2_code_free(r->code);
    mem_free(r);
    *regex = NULL;
}

enum regex_result regex_search(struct regex *regex, struct slice subject, int64_t *steps) {
    regex->steps = *steps - 1 - (int64_t)(subject.len / BYTES_PER_STEP);
    regex->position = 0;
    regex->passes = 1;
    int result = pcre2_match(regex->code, (PCRE2_SPTR)(subject.len ? subject.ptr : ""), subject.len, 0, 0,
                             regex->match, regex->context);
    if (*steps - regex->steps > CHEAP_STEPS_MAX) {
        pcre2_match_data_free(regex->match);
        regex->match = pcre2_match_data_create_from_pattern(regex->code, NULL);
    }
    *steps = regex->steps;
    if (result >= 0) return REGEX_MATCH;
    return result == PCRE2_ERROR_NOMATCH && *steps >= 0 ? REGEX_NO_MATCH : REGEX_LIMIT_REACHED;
}
