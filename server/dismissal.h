/* Disconnects clients when the sentinels have changed this server's role. A library in Sentinel mode may ask
 * for the primary, or for a server's role, only when it connects. */
#ifndef TORC_SERVER_DISMISSAL_H
#define TORC_SERVER_DISMISSAL_H

#include "common/io/io.h"

struct cluster;
struct commit_gate;
struct net;
struct operation_locks;
struct pubsub;
struct repl;

/* All borrowed. */
struct dismissal_parts {
    struct io *io;
    struct net *net;
    const struct cluster *cluster;
    const struct operation_locks *locks;
    const struct pubsub *pubsub;
    const struct repl *repl;
};

struct dismissal {
    struct dismissal_parts parts;
    struct io_timer repeat;
};

void dismissal_init(struct dismissal *d, const struct dismissal_parts *parts);
void dismissal_deinit(struct dismissal *d); /* also accepts a zeroed one */
void dismissal_run(struct dismissal *d);
/* For a primary that can neither serve nor take another role: disconnects the applications that wait for it,
 * with any number of shards. */
void dismissal_of_waiting(struct dismissal *d, struct commit_gate *gate);
/* Disconnects the clients to which INFO now shows another mode (server/cluster/only_shard.h). */
void dismissal_after_mode_change(struct net *net, struct cluster *cluster);

#endif
