/* The users that a process of this machine gets from its `user` lines or its ACL file. */
#ifndef TORC_CTL_DEPLOYMENT_ACL_FILE_H
#define TORC_CTL_DEPLOYMENT_ACL_FILE_H

#include "common/acl/users.h"
#include "ctl/deployment/machine.h"

struct file_users {
    struct users users; /* always with `default`, whose passwords the password file decides */
    bool names_default;
    bool lacks_include;     /* see includes_expand */
    struct buf path, error; /* of the ACL file; each may be empty */
};

/* Call file_users_deinit afterwards. */
void file_users_read(struct file_users *out, const struct machine *m, const struct local_process *local);
void file_users_deinit(struct file_users *u);
/* ACL SAVE writes the user `default` into the ACL file, where it overrides the configured password. This
 * gives it the deployment's passwords there. Returns false after ctl_error. */
bool acl_file_set_passwords(struct machine *m, const struct local_process *local);

#endif
