/* Checks whether a user may run a command. One selector must allow the command with all its keys and
 * channels. */
#ifndef TORC_ACL_RIGHTS_H
#define TORC_ACL_RIGHTS_H

#include "common/acl/user.h"

/* Ordered from the least to the most specific reason. */
enum denied { DENIED_NOTHING, DENIED_COMMAND, DENIED_KEY, DENIED_AUTH, DENIED_CHANNEL };

struct verdict {
    enum denied denied;
    int at; /* the index of the denied argument */
};

struct verdict rights_check(const struct acl_user *u, const struct command_spec *spec,
                            const struct slice *argv, int argc);
/* An additional check for a SORT that passed rights_check: BY and GET read keys that are not among its
 * arguments. Returns NULL or the error. */
const char *rights_check_sort(const struct acl_user *u, const struct command_spec *spec,
                              const struct slice *argv, int argc);
/* Whether the user may keep an existing subscription. */
bool rights_keep_channel(const struct acl_user *u, struct slice channel, bool is_pattern);

/* Appends the text of a denial: "User … has no permissions …". */
void rights_explain(struct buf *text, const struct acl_user *u, const struct command_spec *spec,
                    enum denied denied);
/* The same for a command that was allowed when it was queued but is denied when EXEC runs it. */
void rights_explain_change(struct buf *text, enum denied denied);

#endif
