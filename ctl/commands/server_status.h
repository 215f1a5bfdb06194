/* `status` and `check` for a single server. */
#ifndef TORC_CTL_COMMANDS_SERVER_STATUS_H
#define TORC_CTL_COMMANDS_SERVER_STATUS_H

#include "ctl/core/ctl.h"

/* Whether a Torc server without sentinels is at this address, or a process that withholds its INFO. A member
 * does not count, because its health would hide that its sentinel is down. */
bool server_status_finds_single(const struct ctl *c, const char *address);
/* Prints the report, and returns the exit code. */
int server_status_show(const struct ctl *c, const char *address, bool fails_on_problem);

#endif
