/* Checks whether a user may run a command. One selector must allow the command with all its databases, keys
 * and channels. */
#ifndef TORC_ACL_RIGHTS_H
#define TORC_ACL_RIGHTS_H

#include "common/acl/user.h"

/* The reasons for denying a command are in the order in which they are checked. Failed logins follow. */
enum denied {
    DENIED_NOTHING,
    DENIED_COMMAND,
    DENIED_DATABASE,
    DENIED_KEY,
    DENIED_CHANNEL,
    DENIED_AUTH,
    DENIED_CERTIFICATE,
    DENIED_REASONS
};

struct verdict {
    enum denied denied;
    int at; /* the index of the denied argument; 0: the command as a whole */
};

/* `db` is the selected database. */
struct verdict rights_check(const struct acl_user *u, const struct command_spec *spec,
                            const struct slice *argv, int argc, int db);
/* An additional check for a SORT that passed rights_check: BY and GET read keys that are not among its
 * arguments. Returns NULL or the error. */
const char *rights_check_sort(const struct acl_user *u, const struct command_spec *spec,
                              const struct slice *argv, int argc, int db);
/* Whether the user's patterns let it read this key, or any key, in all databases. `u` NULL may read all. */
bool rights_read_key(const struct acl_user *u, struct slice key);
bool rights_read_all_keys(const struct acl_user *u);
bool rights_read_key_in(const struct acl_user *u, int db, struct slice key); /* in this one database */
/* Whether one pattern lets it read, or also write, every key of the database that begins with `prefix`. */
#define RIGHTS_ALL_DATABASES (-1)
bool rights_cover_prefix(const struct acl_user *u, int db, struct slice prefix, bool writes);
/* Whether the user may keep an existing subscription. */
bool rights_keep_channel(const struct acl_user *u, struct slice channel, bool is_pattern);

/* What ACL LOG names as denied: the argument, or else the command. */
static inline struct slice rights_object(struct verdict v, const struct command_spec *spec,
                                         const struct slice *argv) {
    return v.at ? argv[v.at] : slice_of(spec->name);
}
/* Appends the text of a denial: "User … has no permissions …". */
void rights_explain(struct buf *text, const struct acl_user *u, const struct command_spec *spec,
                    enum denied denied);
/* The same for a command that was allowed when it was queued but is denied when EXEC runs it. */
void rights_explain_change(struct buf *text, enum denied denied);

#endif
