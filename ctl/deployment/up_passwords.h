/* What `up` checks of the passwords. With `resets`, the password files win over a change at run time, and
 * over the record's memory of later ones. Functions that return false have called ctl_error. */
#ifndef TORC_CTL_DEPLOYMENT_UP_PASSWORDS_H
#define TORC_CTL_DEPLOYMENT_UP_PASSWORDS_H

#include "ctl/deployment/existence.h"

enum up_passwords_occasion {
    UP_PASSWORDS_START,
    UP_PASSWORDS_RESET,
    UP_PASSWORDS_RESTART, /* this machine's processes count as stopped */
};

/* Before anything starts. It changes nothing. */
bool up_passwords_check(struct machine *m, const struct layout *l, const struct existence *found,
                        enum up_passwords_occasion occasion);
/* Just before the configuration files are replaced. It names the processes that lose a password. */
bool up_passwords_prepare(struct machine *m, const struct layout *l, bool resets);
/* Call it after each poll of the started processes. Stops them if their passwords turn out to be revoked.
 * `stays` says that `up` runs in the foreground. */
bool up_passwords_follow(struct machine *m, const struct layout *l, const struct existence *found,
                         bool resets, bool stays);

#endif
