/* Passwords that are kept in files of their own, outside the configuration and the command line. */
#ifndef TORC_CONF_PASSWORD_H
#define TORC_CONF_PASSWORD_H

#include "common/conf/conf_file.h"

/* The option `X-file` names the file that holds the secret option X. */
#define CONF_FILE_SUFFIX "-file"

/* Appends the file's only line, without its line break. Fails if the file is unreadable, is empty, or has
 * more lines. */
bool conf_password_read(const struct conf_files *files, const char *path, struct buf *out,
                        struct conf_error *err);

/* Where a password came from. Zero: no file was ever named. */
struct conf_password_file {
    char *path;    /* owned, absolute. It stays when the password is set directly, so it can be read again */
    bool in_force; /* the present password came from it, and must not be written to the configuration */
};

/* Reads the password at `path`, and makes that file the source. After an error `source` is unchanged. */
bool conf_password_load(struct conf_password_file *source, const struct conf_files *files, struct slice path,
                        struct buf *out, struct conf_error *err);
/* Whether a client may have `path` read: only the configured file, since a password can be read back, and
 * is sent to other processes. */
bool conf_password_may_reload(const struct conf_password_file *source, struct slice path,
                              struct conf_error *err);
/* Whether the file holds this password now. `path` may be NULL. */
bool conf_password_is_in(const struct conf_files *files, const char *path, struct slice password);
void conf_password_file_deinit(struct conf_password_file *source);

#endif
