/* `torc-ctl up` without a file: it writes one for this machine, with a shard per two cores. */
#ifndef TORC_CTL_DEPLOYMENT_ALL_CORES_H
#define TORC_CTL_DEPLOYMENT_ALL_CORES_H

#include "ctl/core/ctl.h"

/* The words of the command line; NULL: not given. */
struct all_cores_options {
    char *folder, *port, *shards, *replicas, *password_file;
};

/* Writes deployment.yaml into the folder, and appends its path to *path. A file that exists keeps all lines
 * but those that the options replace, so the shards stay when the cores change. On failure, sets c->error. */
bool all_cores_write_file(struct ctl *c, const struct all_cores_options *options, struct buf *path);
/* The number of shards that this machine would get now. */
unsigned all_cores_shards(struct io *io, unsigned replicas);
/* The first of `count` ports in a row, from `first` on, that neither another program nor the proxy has. */
unsigned all_cores_free_ports(unsigned first, unsigned count, unsigned proxy_port);

#endif
