/* All users, by name; and their file, a line for each. */
#ifndef TORC_ACL_USERS_H
#define TORC_ACL_USERS_H

#include "common/acl/user.h"
#include "common/conf/conf_file.h"

struct users {
    struct acl_user **list; /* sorted by name; owned */
    size_t count, cap;
};

struct acl_user *users_find(const struct users *u, struct slice name); /* borrowed; NULL: there is none */
void users_add(struct users *u, struct acl_user *user);                /* takes it; the name is new */
void users_remove(struct users *u, struct acl_user *user);             /* and destroys it */
void users_clear(struct users *u);

/* Adds the user of one line, whose words begin with the name. False: not added, and says why. */
bool users_declare(struct users *u, const struct slice *words, int count, bool all_channels,
                   struct conf_error *err);
/* Adds those of a file's text. False: appends what is wrong with each line; `path` is for that. */
bool users_parse(struct users *u, struct slice text, const char *path, bool all_channels, struct buf *errors);
/* Adds the user of a line of ACL LIST, from a server that may be of another version: what a rule allows that
 * is not known here is left out, and one that takes something unknown away takes all. */
void users_import(struct users *u, struct slice line);
void users_describe(const struct users *u, struct buf *out); /* a line for each */

#endif
