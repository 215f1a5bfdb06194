/* Makes EVALSHA work on a server that lacks the script because it joined later or lost its script cache.
 *
 *      EVALSHA ─► NOSCRIPT ─► SCRIPT SHOW to all other shards ─► SCRIPT LOAD ─► EVALSHA again
 *
 * If the client has pipelined more commands behind the EVALSHA, the server may have run them already, so a
 * resend would reorder them. The client then gets NOSCRIPT, and the script is loaded for the next call. */
#ifndef TORC_PROXY_SCRIPTS_H
#define TORC_PROXY_SCRIPTS_H

#include "proxy/servers/backend.h"

bool scripts_applies(const struct command_spec *spec);
/* The request_ops of EVALSHA and EVALSHA_RO. */
extern const struct request_ops scripts_ops;

#endif
