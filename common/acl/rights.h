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
/* Appends a text that is equal for two users only if rights_read_key treats them alike. */
void rights_describe_keys(const struct acl_user *u, struct buf *out);
/* Whether it has access to certain keys or databases, but may not read all keys. */
bool rights_restrict_keys(const struct acl_user *u);

/* A query is a command that reaches keys without naming them. A selector opens its keys to it only if it also
 * allows the query, or the plain command that does the same with one key. */
#define RIGHTS_ALL_DATABASES (-1)
struct query_rights {
    const struct acl_user *user; /* borrowed; NULL may do everything */
    int db;
    unsigned command, plain_command; /* ids, such as those of FT.SEARCH and HGETALL */
    struct slice index;              /* the first argument, for a rule such as +ft.search|idx:shop */
};
bool rights_query_key(const struct query_rights *q, struct slice key);
/* Whether one pattern lets it read, or also write, every key that begins with `prefix`. */
bool rights_query_prefix(const struct query_rights *q, struct slice prefix, bool writes);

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
