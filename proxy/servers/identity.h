/* Checks that the process at an address is the server that the sentinels' record means. Each new connection
 * to a server of a group sends GUARD STATUS in its handshake, and no request is sent before the answer has
 * passed. A process cannot change while a connection stays open, so one check is enough.
 *
 * So the proxy uses no server that came back with an empty folder, that belongs to another deployment, or
 * that is not the primary which the map takes it for. Redis has no GUARD, and is trusted by its address. */
#ifndef TORC_PROXY_IDENTITY_H
#define TORC_PROXY_IDENTITY_H

#include "proxy/servers/upstream.h"

enum identity_result {
    IDENTITY_PASSED,
    IDENTITY_OTHER_ROLE, /* the right server; it or the proxy usually gets a newer record in a moment */
    IDENTITY_OTHER_SERVER,
};

bool identity_is_checked(const struct topology *map, const struct upstream *u);
/* Judges the reply to GUARD STATUS, and notes it in u->identity. Sets *why, a constant, on failure. */
enum identity_result identity_check(const struct topology *map, struct upstream *u, struct slice reply,
                                    const char **why);

#endif
