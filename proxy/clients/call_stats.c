/* A call is counted when the proxy admits it, and an error when it leaves for the client. */
#include "proxy/clients/call_stats.h"
#include "commands/command_ids.h"
#include "common/base/mem.h"
#include "common/resp/resp_reply.h"

#define STATS_BYTES (sizeof(struct call_stats) + CMD_COUNT * sizeof(struct call_counts))

struct call_stats *call_stats_create(void) {
    return mem_zalloc(STATS_BYTES);
}

void call_stats_reset(struct call_stats *s) {
    memset(s, 0, STATS_BYTES);
}

static void add_code(struct call_stats *s, const struct error_count *more) {
    for (unsigned i = 0; i < s->code_count; i++) {
        if (strcmp(s->codes[i].code, more->code) != 0) continue;
        s->codes[i].count += more->count;
        return;
    }
    if (s->code_count < CALL_STATS_CODES_MAX) s->codes[s->code_count++] = *more;
}

void call_stats_add(struct call_stats *sum, const struct call_stats *s) {
    sum->error_replies += s->error_replies;
    for (unsigned i = 0; i < s->code_count; i++)
        add_code(sum, &s->codes[i]);
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        sum->of[id].calls += s->of[id].calls;
        sum->of[id].rejected += s->of[id].rejected;
        sum->of[id].failed += s->of[id].failed;
    }
}

uint64_t call_stats_total_calls(const struct call_stats *s) {
    uint64_t calls = 0;
    for (unsigned id = 0; id < CMD_COUNT; id++)
        calls += s->of[id].calls;
    return calls;
}

/* Redis gives these errors before it runs a command. */
static bool is_rejection(struct slice message) {
    static const enum error_code codes[] = {
        ERROR_BUSY,    ERROR_CLUSTERDOWN, ERROR_CROSSSLOT, ERROR_LOADING,  ERROR_MASTERDOWN,
        ERROR_MISCONF, ERROR_NOPERM,      ERROR_OOM,       ERROR_READONLY, ERROR_TRYAGAIN};
    for (size_t i = 0; i < sizeof(codes) / sizeof(*codes); i++)
        if (error_is(message, codes[i])) return true;
    return false;
}

void call_stats_count_error(struct call_stats *s, const struct command_spec *spec, enum call_stage stage,
                            struct slice message) {
    struct error_count one = {.count = 1};
    for (size_t i = 0; i < message.len && i < sizeof(one.code) - 1; i++) {
        char c = message.ptr[i];
        if (c == ' ' || c == '\r') break;
        one.code[i] = c < ' ' || c > '~' || c == ':' || c == '#' ? '_' : c; /* scripts choose their codes */
    }
    s->error_replies++;
    add_code(s, &one);
    if (spec == NULL) return;
    struct call_counts *counts = &s->of[spec->id];
    if (stage == CALL_NOT_ADMITTED) {
        counts->rejected++;
    } else if (stage == CALL_ADMITTED && is_rejection(message)) {
        counts->rejected++;
        counts->calls -= counts->calls > 0;
    } else {
        counts->failed++;
    }
}

void call_stats_count_exec(struct call_stats *s, struct slice reply, unsigned count,
                           const struct command_spec *(*spec_at)(const void *owner, unsigned index),
                           const void *owner) {
    if (reply.ptr[0] != '*' || reply.ptr[1] == '-') return;
    bool may_have_errors = memchr(reply.ptr, '-', reply.len) != NULL;
    struct slice element = {0};
    for (unsigned i = 0; i < count; i++) {
        const struct command_spec *spec = spec_at(owner, i);
        s->of[spec->id].calls++;
        may_have_errors = may_have_errors && resp_next_element(reply, &element);
        if (may_have_errors && element.ptr[0] == '-')
            call_stats_count_error(s, spec, CALL_EXECUTED, resp_first_token(element).text);
    }
}
