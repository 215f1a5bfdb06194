/* Small text files that are read and replaced as a whole, such as the configuration and the slot map. In
 * these files a line that starts with # is a comment. */
#ifndef TORC_CONF_FILE_H
#define TORC_CONF_FILE_H

#include "common/base/buf.h"
#include "common/base/slice.h"
#include <stdint.h>

/* The text of a configuration error. */
struct conf_error {
    char text[512];
};
/* Writes the reason and returns false, so that a callback can `return conf_fail(err, …)`. */
bool conf_fail(struct conf_error *err, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* File operations, supplied by the program so that conf does no I/O itself. Errors go into err; the strerror
 * text is enough. */
struct conf_files {
    void *owner;
    /* Appends the whole file to *out; path "-" is standard input. A file that does not exist is an error,
     * too, and sets *absent. */
    bool (*read)(void *owner, const char *path, struct buf *out, bool *absent, struct conf_error *err);
    /* Replaces the file's content atomically and durably (temporary file, fsync, rename, fsync of the
     * directory), following symlinks. Where this fails, conf_file_replace falls back to `patch`. */
    bool (*replace)(void *owner, const char *path, struct slice content, struct conf_error *err);
    /* Durably writes bytes into the existing file, or truncates it at `offset` if there are none. NULL if not
     * supported. */
    bool (*patch)(void *owner, const char *path, struct slice bytes, int64_t offset, struct conf_error *err);
    /* Calls `each` for every path that the shell pattern matches, sorted; no match is no error. */
    bool (*glob)(void *owner, const char *pattern, void (*each)(void *arg, const char *path), void *arg,
                 struct conf_error *err);
    /* Appends the absolute form of path to *out. */
    bool (*absolute)(void *owner, const char *path, struct buf *out, struct conf_error *err);
    /* The same for an existing, searchable directory, with symlinks resolved. Anything else is an error. */
    bool (*folder)(void *owner, const char *path, struct buf *out, struct conf_error *err);
};

/* The text of a file that was read whole: without the byte-order mark that editors of Windows begin it with.
 */
static inline struct slice conf_file_text(const struct buf *content) {
    struct slice text = buf_slice(content);
    bool marked = text.len >= 3 && memcmp(text.ptr, "\xef\xbb\xbf", 3) == 0;
    return marked ? (struct slice){text.ptr + 3, text.len - 3} : text;
}

/* Like files->read, but recovers the right text from an interrupted replacement. */
bool conf_file_read(const struct conf_files *files, const char *path, struct buf *out, bool *absent,
                    struct conf_error *err);
/* Replaces the file durably; at any moment it yields the old or the new text. It is overwritten in place if
 * it cannot be replaced by rename: it is bind-mounted, has a second hard link, or is in a read-only
 * directory. */
bool conf_file_replace(const struct conf_files *files, const char *path, struct slice content,
                       struct conf_error *err);

#endif
