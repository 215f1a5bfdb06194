/* PUBLISH and PUBSUB: what servers count is put right (clients/subscriber_counts.h). */
#ifndef TORC_PROXY_PUBLISH_H
#define TORC_PROXY_PUBLISH_H

#include "proxy/commands/gather.h"

/* PUBLISH and SPUBLISH to the owner of `place`, with a reply that must be put right. False: it needs not be,
 * and was not sent. */
bool publish_take(struct client *c, const struct command_spec *spec, uint32_t place, const struct slice *argv,
                  int argc);
/* A gather's `finished` for CHANNELS, NUMSUB, NUMPAT and the sharded ones. */
bool publish_merge(struct gather *g);

#endif
