/* Compares two replies to CLUSTER SLOTS to find the slots that changed owner. */
#ifndef TORC_PROXY_OWNERS_H
#define TORC_PROXY_OWNERS_H

#include "common/slots/slot_set.h"
#include "proxy/topology/topology.h"

/* Sets `out` to the slots whose primary differs between the replies. Returns false if there are none. */
bool owners_differ(struct slice before, struct slice now, struct slot_set *out);
/* Whether each primary of the reply is a primary in the map. */
bool owners_are_in_map(struct slice reply, const struct topology *map);

#endif
