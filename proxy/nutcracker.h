/* Reads twemproxy's configuration unchanged: `torc-proxy nutcracker.yml` serves the pools of that file.
 *
 *      alpha:                          ─┐   bind 127.0.0.1
 *        listen: 127.0.0.1:22121        ├─►  port 22121
 *        servers:                       │
 *         - 127.0.0.1:6379:1 one       ─┘   pool one 127.0.0.1:6379 1
 *
 * Each pool becomes one configuration text. Lines keep their numbers, so that errors point into the YAML. */
#ifndef TORC_PROXY_NUTCRACKER_H
#define TORC_PROXY_NUTCRACKER_H

#include "common/conf/conf.h"

bool nutcracker_is(const char *path); /* decides by the file's extension */

/* Appends the NUL-terminated name of each pool. On failure `err` names the offending line. */
bool nutcracker_pools(struct slice yaml, struct buf *names, struct conf_error *err);

/* A conf_files that presents a YAML file as the configuration text of one pool. files.owner points to this
 * struct. */
struct nutcracker {
    struct conf_files files;
    const char *pool; /* borrowed */
};
void nutcracker_init(struct nutcracker *n, const char *pool);

#endif
