/* Makes and applies deltas (see delta.h). Texts are compared by lines, in one pass. */
#include "common/record/delta.h"
#include "common/base/crc.h"
#include "common/base/map.h"
#include "common/base/split.h"
#include "common/record/record.h"
#include "common/record/words.h"

/* --- making a step --- */

/* Lines that one instruction covers. */
struct run {
    struct slice bytes;
    bool is_copy;
};

static void put_run(struct buf *out, struct slice before, struct run run) {
    if (run.bytes.len == 0) return;
    if (run.is_copy) {
        buf_printf(out, "copy %zu %zu\n", (size_t)(run.bytes.ptr - before.ptr), run.bytes.len);
    } else {
        buf_printf(out, "insert %zu\n", run.bytes.len);
        buf_append_slice(out, run.bytes);
    }
}

void record_delta_append(struct buf *delta, struct slice before, struct slice after) {
    struct buf instructions = {0};
    struct run run = {0};
    struct map lines;
    map_init(&lines, before.len);
    for (struct slice rest = before; rest.len;) {
        struct slice line = slice_take_line(&rest);
        map_put(&lines, line, (void *)(uintptr_t)line.ptr);
    }
    for (struct slice rest = after; rest.len;) {
        struct slice line = slice_take_line(&rest);
        const char *old = map_get(&lines, line);
        struct run next = {{old ? old : line.ptr, line.len}, old != NULL};
        if (run.bytes.len && run.is_copy == next.is_copy && run.bytes.ptr + run.bytes.len == next.bytes.ptr) {
            run.bytes.len += line.len;
        } else {
            put_run(&instructions, before, run);
            run = next;
        }
    }
    put_run(&instructions, before, run);
    buf_printf(delta, "delta %llu %llu %llu %zu\n", (unsigned long long)record_version(before),
               (unsigned long long)record_version(after), (unsigned long long)crc64(0, after.ptr, after.len),
               instructions.len);
    buf_append_slice(delta, buf_slice(&instructions));
    buf_deinit(&instructions);
    map_deinit(&lines);
}

/* --- reading steps --- */

struct step {
    uint64_t from, to, checksum;
    struct slice instructions;
};

/* Takes a line off `rest`, and returns it without its line break. */
static struct slice next_words(struct slice *rest) {
    struct slice line = slice_take_line(rest);
    line.len -= line.len && line.ptr[line.len - 1] == '\n';
    return line;
}

/* Takes as many bytes off `rest` as the next of `words` says. */
static bool take_bytes(struct slice *rest, struct slice *words, struct slice *bytes) {
    uint64_t len;
    if (!take_number(words, &len) || len > rest->len) return false;
    *bytes = (struct slice){rest->ptr, len};
    *rest = (struct slice){rest->ptr + len, rest->len - len};
    return true;
}

static bool next_step(struct slice *rest, struct step *s) {
    if (rest->len == 0) return false;
    struct slice words = next_words(rest);
    return slice_eq(next_word(&words), SLICE("delta")) && take_number(&words, &s->from) &&
           take_number(&words, &s->to) && take_number(&words, &s->checksum) &&
           take_bytes(rest, &words, &s->instructions);
}

uint64_t record_delta_version(struct slice delta) {
    struct step step = {0};
    while (delta.len)
        if (!next_step(&delta, &step)) return 0;
    return step.to;
}

struct slice record_delta_from(struct slice delta, uint64_t version) {
    struct step step;
    for (struct slice rest = delta; next_step(&rest, &step); delta = rest)
        if (step.from == version) return delta;
    return (struct slice){0};
}

struct slice record_delta_rest(struct slice delta) {
    struct step step;
    return next_step(&delta, &step) ? delta : (struct slice){0};
}

/* --- applying them --- */

/* A record's lines are unique, so a step never copies more than the whole base. */
static bool run_step(struct slice base, struct slice instructions, struct buf *out) {
    size_t limit = base.len + instructions.len;
    while (instructions.len) {
        struct slice words = next_words(&instructions), word = next_word(&words), rest = base, skipped, bytes;
        bool ok = slice_eq(word, SLICE("copy"))
                      ? take_bytes(&rest, &words, &skipped) && take_bytes(&rest, &words, &bytes)
                      : slice_eq(word, SLICE("insert")) && take_bytes(&instructions, &words, &bytes);
        if (!ok || out->len + bytes.len > limit) return false;
        buf_append_slice(out, bytes);
    }
    return true;
}

bool record_delta_apply(struct slice base, struct slice delta, struct buf *out) {
    uint64_t version = record_version(base);
    struct step step = {0};
    bool ok = version != 0;
    buf_clear(out);
    buf_append_slice(out, base);
    while (ok && delta.len) {
        struct buf next = {0};
        ok = next_step(&delta, &step);
        if (!ok || step.to <= version) continue;
        ok = step.from == version && run_step(buf_slice(out), step.instructions, &next);
        version = step.to;
        buf_deinit(out);
        *out = next;
    }
    return ok && step.to == version && step.checksum == crc64(0, out->ptr, out->len);
}
