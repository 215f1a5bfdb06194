/* A set of users, indexed by name, and the ACL file format, which has one line per user. */
#ifndef TORC_ACL_USERS_H
#define TORC_ACL_USERS_H

#include "common/acl/user.h"
#include "common/conf/conf_file.h"

struct users {
    struct acl_user **list; /* sorted by name; owned */
    size_t count, cap;
};

struct acl_user *users_find(const struct users *u, struct slice name); /* borrowed; NULL: no such user */
void users_add(struct users *u, struct acl_user *user);                /* takes it; the name must be new */
void users_remove(struct users *u, struct acl_user *user);             /* and destroys it */
void users_clear(struct users *u);

/* Adds the user of one line, whose first word is the name. On an error adds nothing, fills in *err and
 * returns false. */
bool users_declare(struct users *u, const struct slice *words, int count, bool all_channels,
                   struct conf_error *err);
/* Adds the users in the text of an ACL file. If any line is invalid, appends an error for each such line
 * (naming `path`) and returns false. */
bool users_parse(struct users *u, struct slice text, const char *path, bool all_channels, struct buf *errors);
/* Adds a user from a line of ACL LIST, which may come from a server of another version. Errs on the side of
 * denial: an unknown grant is ignored, and an unknown restriction removes all commands. */
void users_import(struct users *u, struct slice line);
void users_describe(const struct users *u, struct buf *out); /* one line per user */

#endif
