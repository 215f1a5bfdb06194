/* The list of findings, and its form on the wire. */
#include "common/health/findings.h"
#include "common/base/buf.h"
#include "common/base/mem.h"
#include "common/base/panic.h"
#include "common/resp/resp_reply.h"
#include <stdarg.h>

#define FIELDS 4 /* kind, group, text, fix */

static const char *const kind_names[] = {
    [FINDING_NOTICE] = "notice",           [FINDING_PROBLEM] = "problem",
    [FINDING_PLACEMENT] = "placement",     [FINDING_INDEXING] = "indexing",
    [FINDING_NO_FAILOVER] = "no-failover", [FINDING_NOT_SERVING] = "not-serving",
    [FINDING_CAPACITY] = "capacity"};

const char *finding_kind_name(enum finding_kind kind) {
    return kind_names[kind];
}

void findings_deinit(struct findings *f) {
    for (unsigned i = 0; i < f->count; i++) {
        mem_free(f->all[i].group);
        mem_free(f->all[i].text);
        mem_free(f->all[i].fix);
    }
    mem_free(f->all);
    *f = (struct findings){0};
}

static char *copy(struct slice text) {
    return mem_strndup(text.len ? text.ptr : "", text.len);
}

static void append(struct findings *f, enum finding_kind kind, struct slice group, struct slice text,
                   struct slice fix) {
    f->all = mem_realloc(f->all, (f->count + 1) * sizeof(*f->all));
    f->all[f->count++] = (struct finding){kind, copy(group), copy(text), copy(fix)};
    f->problem_count += kind != FINDING_NOTICE;
}

void findings_add(struct findings *f, enum finding_kind kind, const char *group, const char *fmt, ...) {
    struct buf text = {0};
    va_list args;
    va_start(args, fmt);
    buf_vprintf(&text, fmt, args);
    va_end(args);
    append(f, kind, slice_of(group ? group : ""), buf_slice(&text), SLICE(""));
    buf_deinit(&text);
}

__attribute__((format(printf, 2, 0))) static void set_fix(struct findings *f, const char *fmt, va_list args) {
    must(f->count > 0);
    struct finding *last = &f->all[f->count - 1];
    struct buf text = {0};
    buf_vprintf(&text, fmt, args);
    mem_free(last->fix);
    last->fix = copy(buf_slice(&text));
    buf_deinit(&text);
}

void findings_fix(struct findings *f, const char *fmt, ...) {
    va_list args;
    va_start(args, fmt);
    set_fix(f, fmt, args);
    va_end(args);
}

void findings_fix_with_file(struct findings *f, const char *fmt, ...) {
    va_list args;
    va_start(args, fmt);
    if (f->has_file) set_fix(f, fmt, args);
    va_end(args);
}

bool findings_are_acute(const struct findings *f) {
    for (unsigned i = 0; i < f->count; i++)
        if (finding_is_acute(&f->all[i])) return true;
    return false;
}

const struct finding *findings_first(const struct findings *f, enum finding_kind kind) {
    for (unsigned i = 0; i < f->count; i++)
        if (f->all[i].kind == kind) return &f->all[i];
    return NULL;
}

void findings_write(const struct findings *f, struct resp_writer *reply) {
    resp_array(reply, f->count);
    for (unsigned i = 0; i < f->count; i++) {
        resp_array(reply, FIELDS);
        resp_bulk_cstr(reply, finding_kind_name(f->all[i].kind));
        resp_bulk_cstr(reply, f->all[i].group);
        resp_bulk_cstr(reply, f->all[i].text);
        resp_bulk_cstr(reply, f->all[i].fix);
    }
}

static enum finding_kind parse_kind(struct slice name) {
    for (unsigned kind = 0; kind < sizeof(kind_names) / sizeof(kind_names[0]); kind++)
        if (slice_is(name, kind_names[kind])) return (enum finding_kind)kind;
    return FINDING_PROBLEM;
}

bool findings_read(struct findings *f, struct slice reply) {
    const char *at = reply.ptr, *end = reply.ptr + reply.len;
    struct resp_token list, head, field[FIELDS];
    if (!resp_token_next(&at, end, &list) || list.type != '*') return false;
    for (int64_t i = 0; i < list.count; i++) {
        if (!resp_token_next(&at, end, &head) || head.type != '*' || head.count != FIELDS) return false;
        for (unsigned k = 0; k < FIELDS; k++)
            if (!resp_token_next(&at, end, &field[k]) || field[k].type != '$') return false;
        append(f, parse_kind(field[0].text), field[1].text, field[2].text, field[3].text);
    }
    return true;
}
