/* The *ordering slot* of a channel: its owner puts the channel's messages into order
 * (docs/internals/messages.md). Servers and proxies both derive it from the record. */
#ifndef TORC_COMMON_SITES_CHANNELS_H
#define TORC_COMMON_SITES_CHANNELS_H

#include "common/record/record.h"

#define CHANNELS_COMMON_SLOT 0

/* Sets `homes` to the record's pins that have a home. */
void channels_read_homes(struct pins *homes, const struct record *r);
/* For a channel of PUBLISH. A sharded channel is ordered by its own slot. */
uint16_t channels_ordering_slot(const struct pins *homes, struct slice channel);
/* True for keyspace notification channels, whose messages come from every shard. */
bool channels_is_event(struct slice channel);

#endif
