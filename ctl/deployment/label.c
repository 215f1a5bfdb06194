/* A digest is the start of a SHA-256, so it tells less of a password than ACL LIST does. */
#include "ctl/deployment/label.h"
#include "common/base/panic.h"
#include "common/record/words.h"
#include <openssl/evp.h>

static void print_mark(const struct deployment_option *mark, struct buf *out) {
    buf_printf(out, " %s:", mark->name);
    for (const char *at = mark->value; *at; at++)
        buf_printf(out, "%02x", (unsigned char)*at);
}

const char *label_read_mark(struct slice label, const char *name, struct buf *out) {
    size_t len = strlen(name);
    buf_clear(out);
    while (label.len) {
        struct slice word = next_word(&label);
        if (word.len <= len || memcmp(word.ptr, name, len) != 0 || word.ptr[len] != ':') continue;
        for (size_t i = len + 1; i + 1 < word.len; i += 2)
            buf_append_char(out, (char)strtoul((char[]){word.ptr[i], word.ptr[i + 1], '\0'}, NULL, 16));
    }
    return buf_cstr(out);
}

/* The lines of one option follow each other. */
void label_print(const struct deployment_options *options, struct buf *out) {
    struct buf lines = {0};
    unsigned char digest[EVP_MAX_MD_SIZE];
    buf_append_str(out, "options");
    for (unsigned i = 0; i < options->count; i++) {
        const struct deployment_option *o = &options->all[i];
        if (o->name[0] == '#') print_mark(o, out);
        if (o->line == 0) continue;
        buf_printf(&lines, "%s\n", o->value);
        if (i + 1 < options->count && o[1].line && strcmp(o[1].name, o->name) == 0) continue;
        must(EVP_Digest(lines.ptr, lines.len, digest, NULL, EVP_sha256(), NULL));
        buf_printf(out, " %s=%02x%02x%02x%02x", o->name, digest[0], digest[1], digest[2], digest[3]);
        buf_clear(&lines);
    }
    buf_deinit(&lines);
}

static struct slice name_of(struct slice word) {
    const char *sign = memchr(word.ptr, '=', word.len);
    return (struct slice){word.ptr, sign ? (size_t)(sign - word.ptr) : 0};
}

void label_list_names(struct slice label, struct texts *names) {
    while (label.len) {
        struct slice name = name_of(next_word(&label));
        if (name.len && !texts_find(names, name)) texts_add(names, name, 0);
    }
}

static struct slice find(struct slice label, const char *name) {
    while (label.len) {
        struct slice word = next_word(&label);
        if (slice_is(name_of(word), name)) return word;
    }
    return SLICE("");
}

bool labels_agree(struct slice one, struct slice other, const char *name) {
    return slice_eq(find(one, name), find(other, name));
}
