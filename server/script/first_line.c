/* Any text is first described, which cannot fail. Scripts and libraries then each have a table of the faults
 * that a description can show, in which the first that applies is reported. */
#include "server/script/first_line.h"
#include "common/conf/conf_words.h"
#include "server/script/run/run.h"
#include <ctype.h>

struct line {
    size_t len;             /* 0: there is no complete first line */
    struct conf_line words; /* none if the quoting is wrong */
    struct slice engine;
    int value_count;    /* so many words after the engine had the key, which is cut off */
    struct slice stray; /* the word after those, if any */
};

struct fault {
    bool applies;
    const char *text; /* NULL ends a table */
    struct slice subject;
    const char *suffix;
};

bool script_is_name(struct slice name) {
    for (size_t i = 0; i < name.len; i++)
        if (!isalnum((unsigned char)name.ptr[i]) && name.ptr[i] != '_') return false;
    return name.len > 0;
}

static bool has_mark(struct slice text) {
    return text.len >= 2 && memcmp(text.ptr, "#!", 2) == 0;
}

static struct line describe(struct slice text, struct slice key,
                            int (*compare)(const char *, const char *, size_t)) {
    const char *end = has_mark(text) ? memchr(text.ptr, '\n', text.len) : NULL;
    struct line line = {.len = end ? (size_t)(end - text.ptr) : 0};
    if (!end || !conf_line_split((struct slice){text.ptr, line.len}, &line.words))
        return (struct line){.len = line.len};
    struct slice *word = line.words.word, *stop = word + line.words.count;
    line.engine = (struct slice){word->ptr + 2, word->len - 2};
    for (; ++word < stop && compare(word->ptr, key.ptr, key.len) == 0; line.value_count++)
        *word = (struct slice){word->ptr + key.len, word->len - key.len};
    if (word < stop) line.stray = *word;
    return line;
}

/* Frees the line. Returns true if it has none of the faults. */
static bool finish(struct line *line, const struct fault *f, struct buf *error) {
    while (f->text && !f->applies)
        f++;
    if (f->text)
        buf_printf(error, "%s%.*s%s", f->text, slice_shown(f->subject), f->subject.ptr ? f->subject.ptr : "",
                   f->suffix ? f->suffix : "");
    conf_line_deinit(&line->words);
    return f->text == NULL;
}

/* Each value is a list with commas. Returns the first name that is no flag, or a NULL pointer. */
static struct slice collect_flags(const struct line *line, uint32_t *flags) {
    for (int i = 1; i <= line->value_count; i++) {
        struct slice name = line->words.word[i];
        for (const char *end = name.ptr + name.len; name.ptr < end; name.ptr += name.len + 1) {
            const char *comma = memchr(name.ptr, ',', (size_t)(end - name.ptr));
            name.len = (size_t)((comma ? comma : end) - name.ptr);
            uint32_t flag = script_flag_named(name);
            if (flag == 0) return name;
            *flags |= flag;
        }
    }
    return (struct slice){0};
}

bool first_line_of_script(struct slice text, uint32_t *flags, size_t *len, struct buf *error) {
    struct line line = describe(text, SLICE("flags="), strncmp);
    *len = line.len;
    *flags = line.len ? 0 : SCRIPT_UNDECLARED;
    if (!has_mark(text)) return true;
    struct slice unknown = collect_flags(&line, flags);
    const struct fault faults[] = {
        {line.len == 0, .text = "Invalid script shebang"},
        {line.words.count == 0, .text = "Invalid engine in script shebang"},
        {!slice_eq(line.engine, SLICE("lua")), "Unexpected engine in script shebang: #!",
         .subject = line.engine},
        {unknown.ptr != NULL, "Unexpected flag in script shebang: ", .subject = unknown},
        {line.stray.ptr != NULL, "Unknown lua shebang option: ", .subject = line.stray},
        {0}};
    return finish(&line, faults, error);
}

bool first_line_of_library(struct slice text, struct buf *name, size_t *len, struct buf *error) {
    struct line line = describe(text, SLICE("name="), strncasecmp);
    *len = line.len;
    if (line.value_count) buf_append_slice(name, line.words.word[1]);
    const struct fault faults[] = {
        {!has_mark(text), .text = "Missing library metadata"},
        {line.words.count == 0, .text = "Invalid library metadata"},
        {line.value_count > 1, .text = "Invalid metadata value, name argument was given multiple times"},
        {line.stray.ptr != NULL, "Invalid metadata value given: ", .subject = line.stray},
        {line.value_count == 0, .text = "Library name was not given"},
        {!script_is_name(buf_slice(name)), .text = ERR_NAME},
        {!slice_is(line.engine, "lua"), "Engine '", line.engine, "' not found"},
        {0}};
    return finish(&line, faults, error);
}
