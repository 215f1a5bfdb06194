/* A proxy that starts without a map file while its sentinels are down knows no shard. Its commands wait for
 * the first map as they would for an unavailable shard, by rules 2 to 4 of outage.h. No request exists
 * without a shard, so the command stays in the client's input. */
#ifndef TORC_PROXY_FIRST_MAP_H
#define TORC_PROXY_FIRST_MAP_H

#include "common/commands/across.h"
#include "proxy/clients/client.h"

enum first_map_verdict {
    FIRST_MAP_RUNS, /* it needs no shard, or has waited its time and gets the usual error */
    FIRST_MAP_WAITS,
    FIRST_MAP_TIMES_OUT, /* a blocking command has reached its own timeout */
};

/* Call it for each command while the map has no shard. `text` is the command in the client's input. */
enum first_map_verdict first_map_judge(struct client *c, const struct command_words *command,
                                       struct slice text);
/* Resumes the clients whose wait is over. */
void first_map_tend(struct clients *clients, int64_t now_us);

#endif
