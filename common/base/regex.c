/* PCRE2's own match limit starts anew at each position of the subject, and a command may search many
 * subjects. So the work is counted here, in a callout before each item of the pattern. */
#include "common/base/regex.h"
#include "common/base/mem.h"
#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#define PATTERN_BYTES_MAX ((size_t)32 << 10)
#define HEAP_KIB_MAX      (16 << 10)
#define BYTES_PER_STEP    8

struct regex {
    pcre2_code *code;
    pcre2_match_context *context;
    pcre2_match_data *match;
    int64_t steps;   /* left for the current search */
    size_t position; /* in the subject, at the last callout */
};

static void *allocate(size_t size, void *unused) {
    return mem_alloc(size);
}

static void release(void *ptr, void *unused) {
    mem_free(ptr);
}

static int count_step(pcre2_callout_block *block, void *arg) {
    struct regex *r = arg;
    size_t scanned = block->current_position > r->position ? block->current_position - r->position : 0;
    r->position = block->current_position;
    r->steps -= 2 + (int64_t)(scanned / BYTES_PER_STEP);
    return r->steps < 0 ? PCRE2_ERROR_MATCHLIMIT : 0;
}

static pcre2_code *compile(struct slice pattern, unsigned flags, pcre2_general_context *memory, int *error) {
    uint32_t options = PCRE2_AUTO_CALLOUT | PCRE2_DOLLAR_ENDONLY | PCRE2_NEVER_BACKSLASH_C |
                       (flags & REGEX_UTF8 ? PCRE2_UTF | PCRE2_UCP : PCRE2_NEVER_UTF) |
                       (flags & REGEX_IGNORE_CASE ? PCRE2_CASELESS : 0);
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
        r = mem_alloc(sizeof(*r));
        *r = (struct regex){.code = code,
                            .context = pcre2_match_context_create(memory),
                            .match = pcre2_match_data_create(1, memory)};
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
    int result = pcre2_match(regex->code, (PCRE2_SPTR)(subject.len ? subject.ptr : ""), subject.len, 0, 0,
                             regex->match, regex->context);
    *steps = regex->steps;
    if (result >= 0) return REGEX_MATCH;
    return result == PCRE2_ERROR_NOMATCH && *steps >= 0 ? REGEX_NO_MATCH : REGEX_LIMIT_REACHED;
}
