/* The servers' users, as all threads know them. A roster never changes once it was made: who reads it holds
 * it, and the next one takes its place.
 *
 *      ACL LIST of shard one ─┐             alice ─► as one has her, as two has her
 *      ACL LIST of shard two ─┴─► roster ─► bob   ─► the same on both: one view
 *
 * Where shards disagree about a user, it may do what all of them allow. */
#ifndef TORC_PROXY_USER_TABLE_H
#define TORC_PROXY_USER_TABLE_H

#include "common/acl/rights.h"
#include "common/acl/users.h"

struct user_entry {
    const char *name;
    bool unrestricted; /* it may do everything, and is not to be judged */
    unsigned view_count;
    const struct acl_user *views[]; /* borrowed from the lists; one, unless shards disagree */
};

struct user_table {
    unsigned holders; /* atomic */
    struct users *lists;
    unsigned list_count;
    struct user_entry **entries; /* by name */
    size_t count;
};

/* Of what shards answered to ACL LIST, without errors. Held once. `replies` are borrowed. */
struct user_table *user_table_create(const struct slice *replies, unsigned count);
const struct user_table *user_table_hold(const struct user_table *r); /* returns `r` */
void user_table_return(const struct user_table **r);

const struct user_entry *user_table_find(const struct user_table *r,
                                         struct slice name); /* NULL: no shard has it */
/* The users as the first shard has them: for ACL LIST and its kin. */
const struct users *user_table_users(const struct user_table *r);
/* The first user that shards disagree about, but for `except`; NULL: they agree. */
const struct user_entry *user_table_disputed(const struct user_table *r, const char *except);

bool user_entry_may_log_in(const struct user_entry *m, struct slice password);
bool user_entry_needs_no_password(const struct user_entry *m);
/* As rights.h judges one user. `by` is the view that refused. */
struct verdict user_entry_check(const struct user_entry *m, const struct command_spec *spec,
                                const struct slice *argv, int argc, const struct acl_user **by);
const char *user_entry_refuse_sort(const struct user_entry *m, const struct command_spec *spec,
                                   const struct slice *argv, int argc);
bool user_entry_keeps_channel(const struct user_entry *m, struct slice channel, bool is_pattern);

#endif
