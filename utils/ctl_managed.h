/* Writes `sentinel-managed yes` into the configuration of servers that torc-ctl has just added. */
#ifndef TORC_CTL_MANAGED_H
#define TORC_CTL_MANAGED_H

#include "utils/ctl_link.h"

/* `addresses` is "host:port,host:port". Prints a note about each Torc server on which it fails. Afterwards
 * `l` is no longer connected to a sentinel. */
void ctl_mark_managed(struct ctl_link *l, const struct resp_credentials *server_login, const char *addresses);

#endif
