/* A password file has one line. Editors and `echo` add a line break, blank lines or a byte-order mark: none
 * is part of the password. Blanks in its own line are. An empty file is an error, because an empty password
 * means none. */
#include "common/conf/conf_password.h"
#include "common/base/mem.h"
#include "common/conf/conf_words.h"

static bool take_line(struct slice text, const char *path, struct buf *out, struct conf_error *err) {
    struct slice password = conf_take_line(&text);
    if (!conf_is_blank(text) || (password.len && memchr(password.ptr, '\0', password.len)))
        return conf_fail(err, "the password file %s must have one line, without NUL bytes", path);
    if (password.len == 0) return conf_fail(err, "the password file %s is empty", path);
    buf_append_slice(out, password);
    return true;
}

bool conf_password_read(const struct conf_files *files, const char *path, struct buf *out,
                        struct conf_error *err) {
    struct buf content = {0};
    struct conf_error why = {{0}};
    bool absent = false;
    bool ok = files->read(files->owner, path, &content, &absent, &why)
                  ? take_line(conf_file_text(&content), path, out, err)
                  : conf_fail(err, "the password file %s cannot be read: %s", path, why.text);
    buf_deinit(&content);
    return ok;
}

bool conf_password_load(struct conf_password_file *source, const struct conf_files *files, struct slice path,
                        struct buf *out, struct conf_error *err) {
    if (files == NULL) return conf_fail(err, "a password file cannot be read here");
    if (path.len == 0 || memchr(path.ptr, '\0', path.len))
        return conf_fail(err, "argument must be the path of a password file");
    char *given = mem_strndup(path.ptr, path.len);
    struct buf absolute = {0};
    bool ok = files->absolute(files->owner, given, &absolute, err) &&
              conf_password_read(files, buf_cstr(&absolute), out, err);
    if (ok) {
        mem_free(source->path);
        source->path = mem_strdup(buf_cstr(&absolute));
        source->in_force = true;
    }
    buf_deinit(&absolute);
    mem_free(given);
    return ok;
}

bool conf_password_may_reload(const struct conf_password_file *source, struct slice path,
                              struct conf_error *err) {
    if (source->path == NULL)
        return conf_fail(err, "no password file is configured. Name it in the configuration, and restart");
    return slice_eq(path, slice_of(source->path)) ||
           conf_fail(err, "only the configured file, %s, can be read again. Another needs a restart",
                     source->path);
}

bool conf_password_is_in(const struct conf_files *files, const char *path, struct slice password) {
    struct buf held = {0};
    struct conf_error err;
    bool same = path && conf_password_read(files, path, &held, &err) && slice_eq(buf_slice(&held), password);
    buf_deinit(&held);
    return same;
}

void conf_password_file_deinit(struct conf_password_file *source) {
    mem_free(source->path);
    *source = (struct conf_password_file){0};
}
