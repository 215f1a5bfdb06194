/* Finds where the keys of a command are, and whether one server can run it. */
#ifndef TORC_PROXY_PLACES_H
#define TORC_PROXY_PLACES_H

#include "commands/command_ids.h"
#include "proxy/clients/client.h"

static inline uint32_t places_of_key(const struct client *c, const struct command_spec *spec,
                                     struct slice key) {
    return router_command_place(&c->servers->router, c->db, spec, key);
}

/* The place is PLACE_NONE if the command has no keys, or if only a server can tell what is wrong with them.
 */
struct places places_of(struct client *c, const struct command_spec *spec, const struct slice *argv,
                        int argc);

/* For a script that declares no keys: the place of its pinned database or first pinned argument, or
 * PLACE_NONE. */
int64_t places_of_pinned_argument(const struct client *c, const struct command_spec *spec,
                                  const struct slice *argv, int argc);

#endif
