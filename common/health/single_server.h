/* The health of one server, read from its INFO without sentinels: for the live view, `top` and `check`. */
#ifndef TORC_COMMON_HEALTH_SINGLE_SERVER_H
#define TORC_COMMON_HEALTH_SINGLE_SERVER_H

#include "common/health/findings.h"

/* What keeps it from working, such as "loading its data"; "": nothing. */
const char *single_server_condition(struct slice info);
/* The findings may quote `info`, so they need not be printable. */
void single_server_check(struct slice info, struct findings *out);

#endif
