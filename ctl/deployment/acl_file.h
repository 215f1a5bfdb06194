/* ACL SAVE writes the user `default` into the ACL file, where it overrides the configured password. */
#ifndef TORC_CTL_DEPLOYMENT_ACL_FILE_H
#define TORC_CTL_DEPLOYMENT_ACL_FILE_H

#include "ctl/deployment/machine.h"

/* If the process's ACL file has that user, gives it the deployment's passwords. Returns false after
 * ctl_error. */
bool acl_file_set_passwords(struct machine *m, const struct local_process *local);

#endif
