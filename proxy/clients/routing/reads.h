/* Reading from replicas, and from whoever else has a key.
 *
 *      read of a slot ─► owner ─┬─ has no replicas, or the policy is `primary` ─► the owner
 *                               └─ reads_choose ─► a replica or the owner, among those that pass their checks
 *
 * A replica is behind its primary by what is on its way: a client that must read what it wrote says
 * READWRITE, and is served by primaries. One that says READONLY is served by replicas even where the policy
 * is `primary`. */
#ifndef TORC_PROXY_READS_H
#define TORC_PROXY_READS_H

#include "proxy/clients/client.h"
#include "proxy/servers/backend.h"
#include "proxy/servers/tracking/tracking_conns.h"

/* False for the reads that only a primary can answer: those with a cursor, and those that are about the uses
 * of a key. */
bool reads_suit_replicas(const struct command_spec *spec);

/* The connection for a command that is asked of one server only: of the first that holds the place, or for a
 * read of the first of them that lives. NULL: *asked is down, or NULL: nobody holds it. */
struct backend *reads_backend(const struct client *c, const struct command_spec *spec, uint32_t place,
                              struct upstream **asked);

/* The connection broke before `r` was answered. True: it is a read, and somebody else who has it was asked.
 * Only a read may be asked twice. */
bool reads_ask_other(struct backend *b, struct request *r);

#endif
