/* The option goes before the command's name, because `config` and `user` take all later words as their own.
 */
#include "ctl/core/advice.h"

#define PROGRAM "torc-ctl "

static struct buf file; /* escaped */

void advice_append_word(struct buf *out, const char *word) {
    for (; *word; word++)
        if (*word == '\n') /* a shell drops it after a backslash */
            buf_append_str(out, "'\n'");
        else
            buf_printf(out, "%s%c", strchr(ADVICE_PLAIN_CHARACTERS, *word) || (*word & 0x80) ? "" : "\\",
                       *word);
}

void advice_set_file(const char *path) {
    buf_clear(&file);
    if (path) advice_append_word(&file, path);
}

static bool ends_with_command(const struct buf *text) {
    static const char *const ends[] = {"'" PROGRAM, "\"" PROGRAM, ": " PROGRAM, "run " PROGRAM};
    for (size_t i = 0; i < sizeof(ends) / sizeof(ends[0]); i++) {
        size_t len = strlen(ends[i]);
        if (text->len >= len && memcmp(text->ptr + text->len - len, ends[i], len) == 0) return true;
    }
    return false;
}

const char *advice_complete(struct buf *text) {
    struct buf out = {0};
    const char *rest = buf_cstr(text);
    if (file.len == 0) return rest;
    for (const char *end; (end = strstr(rest, PROGRAM)); rest = end) {
        end += strlen(PROGRAM);
        buf_append(&out, rest, (size_t)(end - rest));
        if (ends_with_command(&out) && strncmp(end, "-f ", 3) != 0)
            buf_printf(&out, "-f %s ", buf_cstr(&file));
    }
    buf_append_str(&out, rest);
    buf_deinit(text);
    *text = out;
    return buf_cstr(text);
}
