/* `torc-ctl recover`: rebuilds the sentinels' register from the servers, also where that is not done
 * automatically because writes may be lost. */
#ifndef TORC_CTL_RECOVER_H
#define TORC_CTL_RECOVER_H

#include "utils/ctl_link.h"

struct ctl_recovery {
    struct ctl_link *link;
    const char *sentinels; /* "host:port,host:port" */
    const struct resp_credentials *server_login;
    bool yes; /* do not ask for confirmation */
};

/* `words` are the arguments after `recover`. Returns the exit status. */
int ctl_recover(const struct ctl_recovery *c, int count, char **words);

#endif
