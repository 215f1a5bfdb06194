/* What gather.c shares with split.c. */
#ifndef TORC_PROXY_GATHER_INT_H
#define TORC_PROXY_GATHER_INT_H

#include "proxy/commands/fanout/gather.h"

/* It frees itself after its last part, which may be refused at once. */
struct gather *gather_for(struct clients *clients, struct request *whole, unsigned part_count,
                          gather_finisher *finished, void *owner);
/* A new request in the client's queue, which its parts will answer. */
struct request *gather_queue(struct client *c, const struct command_spec *spec, size_t cost);
struct request *gather_part(struct gather *g, unsigned index, uint32_t place);
/* Without `b`, the part waits for a successor of `u`, or fails. */
void gather_send_part(const struct client *c, struct request *part, struct backend *b,
                      const struct upstream *u, const struct slice *words, int count);

#endif
