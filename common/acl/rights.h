/* What a user may do with one command: judged by each of its selectors as a whole. */
#ifndef TORC_ACL_RIGHTS_H
#define TORC_ACL_RIGHTS_H

#include "common/acl/user.h"

/* In the order in which a refusal tells more. */
enum denied { DENIED_NOTHING, DENIED_COMMAND, DENIED_KEY, DENIED_AUTH, DENIED_CHANNEL };

struct verdict {
    enum denied denied;
    int at; /* the argument that it is about */
};

struct verdict rights_check(const struct acl_user *u, const struct command_spec *spec,
                            const struct slice *argv, int argc);
/* For SORT, which was judged: its BY and GET read keys that nobody names. NULL, or the error. */
const char *rights_check_sort(const struct acl_user *u, const struct command_spec *spec,
                              const struct slice *argv, int argc);
/* For who has a subscription: it may keep it. */
bool rights_keep_channel(const struct acl_user *u, struct slice channel, bool is_pattern);

/* Appends a refusal in words: "User … has no permissions …". */
void rights_explain(struct buf *text, const struct acl_user *u, const struct command_spec *spec,
                    enum denied denied);
/* Of a command that was allowed when it was queued, and is not when EXEC runs it. */
void rights_explain_change(struct buf *text, enum denied denied);

#endif
