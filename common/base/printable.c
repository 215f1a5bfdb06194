/* Decodes one character at a time. Markup needs no escaping here, because the page sets text, never HTML. */
#include "common/base/printable.h"
#include "common/base/unicode.h"
#include <stdio.h>

/* Characters that control a terminal, reorder text, cannot be seen, or are not valid. */
static bool is_hidden(uint32_t code) {
    static const uint32_t ranges[][2] = {{0, 0x1f},        {0x7f, 0xa0},         {0xad, 0xad},
                                         {0x61c, 0x61c},   {0x200b, 0x200f},     {0x2028, 0x202e},
                                         {0x2060, 0x206f}, {0xd800, 0xdfff},     {0xfeff, 0xfeff},
                                         {0xfff9, 0xffff}, {0xe0000, UINT32_MAX}};
    for (size_t i = 0; i < sizeof(ranges) / sizeof(ranges[0]); i++)
        if (code >= ranges[i][0] && code <= ranges[i][1]) return true;
    return false;
}

size_t printable_length(struct slice bytes) {
    struct slice rest = bytes;
    return is_hidden(unicode_next(&rest)) ? 0 : bytes.len - rest.len;
}

void printable_append(struct buf *out, struct slice bytes, size_t bytes_max) {
    const unsigned char *all = (const unsigned char *)bytes.ptr;
    size_t at = 0;
    while (at < bytes.len && at < bytes_max) {
        size_t len = printable_length((struct slice){bytes.ptr + at, bytes.len - at});
        if (all[at] == '\\') buf_append_char(out, '\\');
        if (len)
            buf_append(out, all + at, len);
        else
            buf_printf(out, "\\x%02x", all[at]);
        at += len ? len : 1;
    }
    if (at < bytes.len) buf_append_str(out, "…");
}

const char *printable_name(char out[PRINTABLE_NAME_CHARS], struct slice name) {
    struct buf text = {0};
    printable_append(&text, name, PRINTABLE_NAME_BYTES);
    snprintf(out, PRINTABLE_NAME_CHARS, "%s", buf_cstr(&text));
    buf_deinit(&text);
    return out;
}
