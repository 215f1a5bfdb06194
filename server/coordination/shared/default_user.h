/* The user `default` has passwords in the configuration and in the shared value. The later change wins:
 *
 *      at the start, the configuration         the shared user
 *      has a password that is new here         gets exactly the configured passwords
 *      has lost one since the last start       loses it too, if a configured one remains
 *      is unchanged, outdated, or has none     stays as it is
 *
 * To tell these apart, a server with a shared `default` keeps a file beside torc.shared, torc.passwords:
 *
 *      configured <hash>       at the last start
 *      seen <hash>             configured earlier, or shared
 *
 * An empty file makes the configuration win, even without a password. */
#ifndef TORC_SHARED_DEFAULT_USER_H
#define TORC_SHARED_DEFAULT_USER_H

#include "common/acl/user.h"

/* Hashes, as in struct acl_user. */
struct seen_passwords {
    struct texts configured, seen;
};

/* Fills the zeroed `h` at the start, and changes the passwords of `shared` by the rules above. `file` is
 * NULL if there is none. */
void default_user_merge(struct seen_passwords *h, struct buf *file, const struct acl_user *configured,
                        struct acl_user *shared);
/* Adds the user's passwords to `h`, and appends the file's text. */
void default_user_print(struct seen_passwords *h, const struct acl_user *shared, struct buf *out);

#endif
