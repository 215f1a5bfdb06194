/* The `promise` option (parsing and printing), and the index that finds the promises of a key. See
 * promises.h. */
#include "server/durability/promises.h"
#include "common/base/mem.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/kernels/glob.h"
#include <string.h>

/* --- the option --- */

static void release(void *value) {
    struct promises *promises = value;
    for (int i = 0; i < promises->count; i++)
        mem_free(promises->list[i].pattern);
    mem_free(promises->list);
    *promises = (struct promises){0};
}

static void add(struct promises *promises, struct slice pattern, unsigned line) {
    must(line < PROMISE_LINES);
    promises->list = mem_realloc(promises->list, (size_t)(promises->count + 1) * sizeof(*promises->list));
    promises->list[promises->count++] =
        (struct promise){mem_strndup(pattern.ptr, pattern.len), pattern.len, line};
}

static bool parse(void *value, const struct slice *words, int count, bool in_file, bool first,
                  struct conf_error *err) {
    struct promises *promises = value;
    if (!in_file || first) release(promises);
    if (count == 1 && words[0].len == 0) return true;
    for (int i = 0; i < count;) {
        int64_t replicas;
        if (i + 1 < count && slice_is(words[i + 1], "synced")) {
            add(promises, words[i], PROMISE_SYNCED);
            i += 2;
        } else if (i + 2 < count && slice_is(words[i + 1], "replicas")) {
            if (!num_parse_int64(words[i + 2].ptr, words[i + 2].len, &replicas) || replicas < 1 ||
                replicas > PROMISE_REPLICAS_MAX)
                return conf_fail(err, "a promise is on 1 to %d replicas", PROMISE_REPLICAS_MAX);
            add(promises, words[i], promise_replicas((int)replicas));
            i += 3;
        } else {
            return conf_fail(err, "a promise is '<pattern> synced' or '<pattern> replicas <number>'");
        }
    }
    return true;
}

static void print_requirement(const struct promise *p, struct buf *out) {
    if (p->line == PROMISE_SYNCED)
        buf_append_str(out, "synced");
    else
        buf_printf(out, "replicas %u", p->line - PROMISE_REPLICAS + 1);
}

/* Prints the pattern as one configuration word, quoted if it has spaces or special characters. */
static void print_pattern(const struct promise *p, struct buf *out) {
    bool plain = p->len > 0;
    for (size_t i = 0; i < p->len; i++)
        plain = plain && p->pattern[i] > ' ' && p->pattern[i] < 127 && !strchr("\"'\\#", p->pattern[i]);
    if (plain)
        buf_append(out, p->pattern, p->len);
    else
        buf_append_quoted(out, p->pattern, p->len);
}

static void print(const void *value, struct buf *out) {
    const struct promises *promises = value;
    for (int i = 0; i < promises->count; i++) {
        if (i) buf_append_char(out, ' ');
        print_pattern(&promises->list[i], out);
        buf_append_char(out, ' ');
        print_requirement(&promises->list[i], out);
    }
}

static void print_lines(const void *value, const char *name, struct buf *out) {
    const struct promises *promises = value;
    for (int i = 0; i < promises->count; i++) {
        buf_printf(out, "%s ", name);
        print_pattern(&promises->list[i], out);
        buf_append_char(out, ' ');
        print_requirement(&promises->list[i], out);
        buf_append_char(out, '\n');
    }
}

static void copy(void *to, const void *from) {
    const struct promises *promises = from;
    struct promises *made = to;
    *made = (struct promises){0};
    for (int i = 0; i < promises->count; i++)
        add(made, (struct slice){promises->list[i].pattern, promises->list[i].len}, promises->list[i].line);
}

const struct conf_custom promises_type = {.size = sizeof(struct promises),
                                          .adds_up = true,
                                          .parse = parse,
                                          .print = print,
                                          .lines = print_lines,
                                          .copy = copy,
                                          .release = release};

/* --- the index --- */

/* True if the pattern is a literal prefix followed by one star; *out is then the prefix. */
static bool is_prefix(const struct promise *p, struct slice *out) {
    if (p->len == 0 || p->pattern[p->len - 1] != '*') return false;
    *out = (struct slice){p->pattern, p->len - 1};
    for (size_t i = 0; i < out->len; i++)
        if (strchr("*?[\\", out->ptr[i])) return false;
    return true;
}

static void note_first_byte(struct promise_index *index, const struct promise *p) {
    if (p->len && !strchr("*?[\\", p->pattern[0]))
        index->begins[(uint8_t)p->pattern[0]] = 1;
    else
        memset(index->begins, 1, sizeof(index->begins));
}

static void add_length(struct promise_index *index, size_t len) {
    for (int i = 0; i < index->length_count; i++)
        if (index->lengths[i] == len) return;
    index->lengths = mem_realloc(index->lengths, (size_t)(index->length_count + 1) * sizeof(size_t));
    index->lengths[index->length_count++] = len;
}

void promise_index_build(struct promise_index *index, const struct promises *promises, uint64_t seed) {
    promise_index_deinit(index);
    map_init(&index->prefixes, seed);
    index->promises = promises;
    for (int i = 0; i < promises->count; i++) {
        const struct promise *p = &promises->list[i];
        struct slice prefix;
        note_first_byte(index, p);
        index->lines |= 1u << p->line;
        if (is_prefix(p, &prefix)) {
            uintptr_t lines = (uintptr_t)map_get(&index->prefixes, prefix);
            map_put(&index->prefixes, prefix, (void *)(lines | (uintptr_t)1 << p->line));
            add_length(index, prefix.len);
        } else {
            index->others = mem_realloc(index->others, (size_t)(index->other_count + 1) * sizeof(int));
            index->others[index->other_count++] = i;
        }
    }
}

void promise_index_deinit(struct promise_index *index) {
    if (index->promises) map_deinit(&index->prefixes);
    mem_free(index->lengths);
    mem_free(index->others);
    memset(index, 0, sizeof(*index));
}

uint32_t promises_match(const struct promise_index *index, struct slice key) {
    uint32_t lines = 0;
    for (int i = 0; i < index->length_count; i++)
        if (index->lengths[i] <= key.len)
            lines |=
                (uint32_t)(uintptr_t)map_get(&index->prefixes, (struct slice){key.ptr, index->lengths[i]});
    for (int i = 0; i < index->other_count; i++) {
        const struct promise *p = &index->promises->list[index->others[i]];
        if ((lines & 1u << p->line) == 0 && glob_match(p->pattern, p->len, key.ptr, key.len, false))
            lines |= 1u << p->line;
    }
    return lines;
}
