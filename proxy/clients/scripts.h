/* Scripts that a server lacks, since it joined later or forgot them: EVALSHA finds them all the same.
 *
 *      EVALSHA ─► NOSCRIPT ─► SCRIPT SHOW, to all other shards ─► SCRIPT LOAD ─► EVALSHA once more
 *
 * Behind it in its client's queue there may be more, which the server has run by now. Then the client is told
 * NOSCRIPT, and the script is there for the next time. */
#ifndef TORC_PROXY_SCRIPTS_H
#define TORC_PROXY_SCRIPTS_H

#include "proxy/servers/backend.h"

bool scripts_applies(const struct command_spec *spec);
/* Of requests that these commands make. */
extern const struct request_ops scripts_ops;

#endif
