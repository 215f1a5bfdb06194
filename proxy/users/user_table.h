/* The user table: the servers' ACL users, shared by all threads. It is immutable and reference-counted,
 * and is replaced as a whole.
 *
 *      ACL LIST of shard one ─┐                 alice ─► differs between the shards: two views
 *      ACL LIST of shard two ─┴─► user table ─► bob   ─► the same on both: one view
 *
 * If shards disagree about a user, it may do only what all of them allow. */
#ifndef TORC_PROXY_USER_TABLE_H
#define TORC_PROXY_USER_TABLE_H

#include "common/acl/rights.h"
#include "common/acl/users.h"

struct user_entry {
    const char *name;
    bool unrestricted; /* all views allow everything, so no check is needed */
    unsigned view_count;
    const struct acl_user *views[]; /* borrowed from the lists; more than one if shards disagree */
};

struct user_table {
    unsigned holders; /* atomic reference count */
    struct users *lists;
    unsigned list_count;
    struct user_entry **entries; /* sorted by name */
    size_t count;
};

/* Builds a table, with one reference, from replies to ACL LIST. `replies` are borrowed and contain no
 * errors. */
struct user_table *user_table_create(const struct slice *replies, unsigned count);
const struct user_table *user_table_hold(const struct user_table *r); /* returns `r` */
void user_table_return(const struct user_table **r);

const struct user_entry *user_table_find(const struct user_table *r,
                                         struct slice name); /* NULL: no shard has it */
/* Returns the users as the first shard defines them, for ACL LIST and similar commands. */
const struct users *user_table_users(const struct user_table *r);
/* Returns the first user other than `except` that shards disagree about, or NULL. */
const struct user_entry *user_table_disputed(const struct user_table *r, const char *except);

bool user_entry_may_log_in(const struct user_entry *m, struct slice password);
bool user_entry_needs_no_password(const struct user_entry *m);
/* Checks a command against every view (rights.h). On denial, *by is the view that denied it. */
struct verdict user_entry_check(const struct user_entry *m, const struct command_spec *spec,
                                const struct slice *argv, int argc, int db, const struct acl_user **by);
const char *user_entry_refuse_sort(const struct user_entry *m, const struct command_spec *spec,
                                   const struct slice *argv, int argc, int db);
bool user_entry_keeps_channel(const struct user_entry *m, struct slice channel, bool is_pattern);

#endif
