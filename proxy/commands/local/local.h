/* Commands that the proxy answers by itself. */
#ifndef TORC_PROXY_LOCAL_H
#define TORC_PROXY_LOCAL_H

#include "proxy/clients/client.h"

/* True if the command must wait until earlier commands are answered, because it changes how the client's
 * later commands are handled or reports the time. */
bool local_waits(const struct client *c, const struct command_spec *spec);
void local_run(struct client *c, const struct command_spec *spec, const struct slice *argv, int argc);

#endif
