/* Finds where the keys of a command are, and whether one server can run it. */
#ifndef TORC_PROXY_PLACES_H
#define TORC_PROXY_PLACES_H

#include "commands/command_ids.h"
#include "proxy/clients/client.h"

/* The place of one key or channel of the command. Channels are never pinned. */
static inline uint32_t places_of_key(const struct client *c, const struct command_spec *spec,
                                     struct slice key) {
    const struct router *r = &c->servers->router;
    bool may_be_pinned =
        unlikely(r->map->pins.count) && spec->route_kind != ROUTE_KIND_CHANNEL && spec->id != CMD_SPUBLISH;
    return may_be_pinned ? router_key_place(r, c->db, key) : router_place(r, key);
}

/* The place is PLACE_NONE if the command has no keys, or if only a server can tell what is wrong with them.
 */
struct places places_of(struct client *c, const struct command_spec *spec, const struct slice *argv,
                        int argc);

#endif
