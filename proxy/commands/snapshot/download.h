/* Streams one RDB file of all shards to a client. */
#ifndef TORC_PROXY_SNAPSHOT_DOWNLOAD_H
#define TORC_PROXY_SNAPSHOT_DOWNLOAD_H

#include "proxy/core/request.h"

/* `whole` is the deferred request of SYNC, and the only one of its client. */
void download_start(struct request *whole);

#endif
