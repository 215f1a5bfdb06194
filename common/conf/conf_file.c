/* Overwrites a file in place, such that a crash at any moment leaves either the old or the new text. The new
 * text is first appended as comments. As long as that copy is complete, readers use it instead of the start
 * of the file:
 *
 *      file contents                readers get
 *      old text                     the old text
 *      old text  #| new text #      the new text (from here on the start may be torn)
 *      new textt #| new text #      the new text
 *      new text                     the new text
 *
 * No second file is used, because next to a bind-mounted file nothing else may be persistent. */
#include "common/conf/conf_file.h"
#include "common/base/crc.h"
#include "common/base/split.h"
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

bool conf_fail(struct conf_error *err, const char *fmt, ...) {
    va_list args;
    va_start(args, fmt);
    vsnprintf(err->text, sizeof(err->text), fmt, args);
    va_end(args);
    return false;
}

/* --- the appended copy --- */

#define HEAD                                                                                                 \
    "# Writing this file was interrupted. What counts are the lines below that begin with #|, until the "    \
    "last line is\n"                                                                                         \
    "# taken out.\n"
#define MARK "#| "
#define FOOT "# The end of %zu bytes with the checksum %016" PRIx64 ".\n"

static size_t print_foot(char foot[128], struct slice body) {
    return (size_t)snprintf(foot, 128, FOOT, body.len, crc64(0, body.ptr, body.len));
}

/* Returns the comment lines at the end of the file that hold its new text; empty if they are absent or
 * incomplete. */
static struct slice body_in(struct slice text) {
    const struct slice none = {text.ptr, 0};
    size_t foot_at = text.len, size;
    char last[128], foot[128];
    if (foot_at) foot_at--; /* its line break */
    while (foot_at && text.ptr[foot_at - 1] != '\n')
        foot_at--;
    size_t last_len = text.len - foot_at;
    if (last_len >= sizeof(last)) return none;
    if (last_len) memcpy(last, text.ptr + foot_at, last_len);
    last[last_len] = '\0';
    if (sscanf(last, "# The end of %zu bytes", &size) != 1 || size > foot_at) return none;
    struct slice body = {text.ptr + foot_at - size, size};
    return print_foot(foot, body) == last_len && memcmp(foot, last, last_len) == 0 ? body : none;
}

static void append_body(struct buf *out, struct slice content) {
    while (content.len) {
        buf_append_str(out, MARK);
        buf_append_slice(out, slice_take_until(&content, '\n'));
        buf_append_char(out, '\n');
    }
}

static void append_text(struct buf *out, struct slice body) {
    while (body.len) {
        struct slice line = slice_take_line(&body);
        if (line.len > strlen(MARK)) buf_append(out, line.ptr + strlen(MARK), line.len - strlen(MARK));
    }
}

bool conf_file_read(const struct conf_files *files, const char *path, struct buf *out, bool *absent,
                    struct conf_error *err) {
    struct buf text = {0};
    bool ok = files->read(files->owner, path, &text, absent, err);
    struct slice body = body_in(buf_slice(&text));
    if (body.len)
        append_text(out, body);
    else
        buf_append_slice(out, buf_slice(&text));
    buf_deinit(&text);
    return ok;
}

/* --- writing --- */

static bool write_at(const struct conf_files *files, const char *path, struct slice bytes, size_t offset,
                     struct conf_error *err) {
    return bytes.len == 0 || files->patch(files->owner, path, bytes, (int64_t)offset, err);
}

static bool cut_at(const struct conf_files *files, const char *path, size_t size, struct conf_error *err) {
    return files->patch(files->owner, path, (struct slice){NULL, 0}, (int64_t)size, err);
}

/* Builds the appended copy. It is padded so that writing the new text at the start cannot overlap it. */
static void print_tail(struct buf *out, struct slice old, struct slice content) {
    struct buf body = {0};
    char foot[128];
    append_body(&body, content);
    if (old.len && old.ptr[old.len - 1] != '\n') buf_append_char(out, '\n');
    while (old.len + out->len < content.len)
        buf_append_char(out, '\n');
    buf_append_str(out, HEAD);
    buf_append_slice(out, buf_slice(&body));
    buf_append(out, foot, print_foot(foot, buf_slice(&body)));
    buf_deinit(&body);
}

/* Completes an interrupted replacement first. Otherwise a second copy would hide the first before it is
 * complete itself. */
static bool finish(const struct conf_files *files, const char *path, struct buf *old,
                   struct conf_error *err) {
    struct slice body = body_in(buf_slice(old));
    struct buf text = {0};
    if (body.len == 0) return true;
    append_text(&text, body);
    buf_deinit(old);
    *old = text;
    return write_at(files, path, buf_slice(old), 0, err) && cut_at(files, path, old->len, err);
}

static bool write_over(const struct conf_files *files, const char *path, struct slice content,
                       struct conf_error *err) {
    struct buf old = {0}, tail = {0};
    bool absent = false;
    bool ok = files->read(files->owner, path, &old, &absent, err) && finish(files, path, &old, err);
    if (ok && content.len) {
        print_tail(&tail, buf_slice(&old), content);
        ok = write_at(files, path, buf_slice(&tail), old.len, err);
        struct conf_error ignored;
        if (!ok) cut_at(files, path, old.len, &ignored); /* the disk is full: restore the original */
    }
    ok = ok && write_at(files, path, content, 0, err) && cut_at(files, path, content.len, err);
    buf_deinit(&old);
    buf_deinit(&tail);
    return ok;
}

bool conf_file_replace(const struct conf_files *files, const char *path, struct slice content,
                       struct conf_error *err) {
    return files->replace(files->owner, path, content, err) ||
           (files->patch && write_over(files, path, content, err));
}
